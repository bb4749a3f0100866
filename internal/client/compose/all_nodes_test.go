package compose

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/slotmap"
)

// failingRouter creates errors, and sends nothing.
type failingRouter struct{ Router }

type failedCommand struct {
	error
	outcome Outcome
}

func (failingRouter) Fail(_ string, outcome Outcome, cause error) error {
	return failedCommand{cause, outcome}
}

// flushedAll returns the requests of a FLUSHALL that has run on two masters.
func flushedAll(t *testing.T) (*Commands, *masterRequests) {
	slots, err := slotmap.Parse([]any{
		[]any{int64(0), int64(8999), []any{"a", int64(1)}},
		[]any{int64(9000), int64(16383), []any{"b", int64(1)}},
	}, "a:1")
	require.NoError(t, err)
	info, _ := command.Lookup("flushall")
	m := newMasterRequests(slots, redis.NewStatusCmd(t.Context(), "flushall"), info, 0)
	for i, q := range m.requests {
		q.Outcome, q.Addr = Done, m.addrs[i]
	}
	return &Commands{router: failingRouter{}}, m
}

// If a slot moves, the FLUSHALL for one master can be redirected to another master. The first master then still has
// its keys, so the command must not return OK.
func TestMasterWhoseSlotsMovedBeforeARetryIsReported(t *testing.T) {
	c, m := flushedAll(t)
	require.NoError(t, c.errOfMasters(m, nil))

	m.requests[0].Addr = "new:1"
	require.NoError(t, c.errOfMasters(m, nil), "a replica took over")

	m.requests[0].Addr = "b:1"
	err := c.errOfMasters(m, nil)
	require.ErrorContains(t, err, "1 of 2 masters failed: a:1: its slots moved to b:1")
	require.Equal(t, Unknown, err.(failedCommand).outcome)
}

// The router routes each master's FLUSHALL by the first slot of that master. In this test, that slot moves to a new
// master, so the FLUSHALL never reaches the old master. The command must fail, unless the new master has taken over
// all slots of the old one.
func TestHeavy_MasterWhoseSlotMovedToANewMasterIsReported(t *testing.T) {
	c, m := flushedAll(t)
	m.requests[0].Addr = "new:1"
	after := m.before.WithMoved(m.slots[0], "new:1")
	require.ErrorContains(t, c.errOfMasters(m, after), "1 of 2 masters failed: a:1: its slots moved to new:1")

	for slot := range m.slots[1] {
		after = after.WithMoved(slot, "new:1")
	}
	require.NoError(t, c.errOfMasters(m, after), "the new master has replaced the old one")
}
