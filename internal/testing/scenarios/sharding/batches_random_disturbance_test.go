//go:build integration

package sharding_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// electionPause is the minimum time between two promotions of the same replica on real servers. In Redis, a second
// election within 4 * cluster-node-timeout can fail in two ways:
//   - The replica does not start the election.
//   - The replica wrongly counts the votes from the first election and promotes itself. The other nodes then do not
//     accept it as a master.
const electionPause = 4*nodeTimeout + time.Second

// disturb migrates slots and causes failovers. A failover never hits the source or the target of the current
// migration, because that would stop the migration.
func (m *round) disturb(random *rand.Rand) {
	for i := range migrations {
		slot, replicas := m.slots[random.IntN(len(m.slots))], m.replicas()
		from, err := m.Owner(m.T.Context(), slot)
		require.NoError(m.T, err)
		others := slices.DeleteFunc(slices.Sorted(maps.Keys(replicas)), func(addr string) bool { return addr == from })
		to := random.IntN(2)
		third := others[1-to]
		m.migrate(slot, others[to], random, func() {
			replica := replicas[third]
			if i%4 == 0 && (m.Faults != nil || time.Since(m.promoted[replica]) > electionPause) {
				m.promoted[replica] = time.Now()
				m.failOver(third, replica, random)
			}
		})
	}
}

// migrate moves a slot step by step, and lets the callers send commands between the steps.
func (m *round) migrate(slot uint16, to string, random *rand.Rand, halfWay func()) {
	ctx := m.T.Context()
	require.NoError(m.T, m.BeginMigration(ctx, slot, to))
	m.letCall()
	for range 2 {
		_, _ = m.MoveKeys(ctx, slot, 1+random.IntN(callersPerRound*keysPerGroup/2)) // FinishMigration moves the rest
		m.letCall()
	}
	halfWay()
	// On a busy machine a real node may briefly report that the cluster is down.
	m.Eventually("the slot arrives", func() bool { return m.FinishMigration(ctx, slot) == nil })
	require.NoError(m.T, m.WaitReady())
	m.letCall()
}

// letCall waits until the callers have made a few more calls. It gives up after 200 ms, because the callers may be
// blocked until the migration ends.
func (m *round) letCall() {
	enough := m.calls.Load() + 4*callersPerRound
	for end := time.Now().Add(200 * time.Millisecond); m.calls.Load() < enough && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// replicas maps the address of each master to the address of its replica.
func (m *round) replicas() map[string]string {
	replicas := make(map[string]string)
	for _, addr := range m.Addrs() {
		if role := m.MustDo(addr, "role").([]any); role[0] == "slave" {
			replicas[fmt.Sprintf("%v:%v", role[1], role[2])] = addr
		}
	}
	return replicas
}

// failOver promotes the replica of a master. On an embedded cluster, it sometimes kills the master first.
// The kill loses no data, because an embedded replica has all acknowledged writes.
func (m *round) failOver(master, replica string, random *rand.Rand) {
	m.met.add("failover", 1)
	ctx := m.T.Context()
	switch {
	case m.Faults == nil, random.IntN(2) == 0:
		require.NoError(m.T, m.Promote(m.Context(), replica))
	default:
		require.NoError(m.T, m.Kill(master))
		m.letCall()
		require.NoError(m.T, m.Faults.Promote(ctx, replica))
		m.letCall()
		require.NoError(m.T, m.Restart(ctx, master))
		m.SetLatency(roundTrip)
	}
	m.letCall()
}

// breakConnection disturbs the client. On a real cluster, it resets a connection. On an embedded cluster, it makes
// a node do one of these things when the next request arrives:
//   - reset the connection
//   - drop the request or its reply
//   - answer with an error
func (m *round) breakConnection(random *rand.Rand) {
	if m.Faults == nil {
		m.network.ResetOne(random)
		return
	}
	kinds := []clustertest.FaultKind{
		clustertest.Reset, clustertest.ResetReply, clustertest.Drop, clustertest.DropReply, clustertest.Answer,
	}
	m.Faults.Fault(clustertest.Fault{
		Match: clustertest.Selector{Client: m.name()}, Kind: kinds[random.IntN(len(kinds))], Reply: "-" + harness.ClusterDown + "\r\n",
	})
}
