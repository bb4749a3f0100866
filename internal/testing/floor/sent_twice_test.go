//go:build integration

package floor

import (
	"bytes"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// go-redis sends a write again after its connection broke, so the write may run twice. slotmesh refuses to do that. This
// file finds such writes by a label in their request.

const labelMark = "\x01"

func label(id int) string { return labelMark + strconv.Itoa(id) + labelMark }

// unanswered has the ids of the writes that were sent to a living node, and got no reply.
type unanswered struct{ ids sync.Map }

func (u *unanswered) has(id int) bool {
	_, ok := u.ids.Load(strconv.Itoa(id))
	return ok
}

// A labelConn is a connection of go-redis, which reads a reply before it sends the next request.
type labelConn struct {
	net.Conn
	unanswered *unanswered
	nodeIsDead *atomic.Bool
	sent       string // id of the write that awaits its reply
}

func (c *labelConn) Write(p []byte) (int, error) {
	// On a real socket, go-redis would notice that an idle connection is closed, and would not send the write there.
	if _, rest, ok := bytes.Cut(p, []byte(labelMark)); ok && !c.nodeIsDead.Load() {
		id, _, _ := bytes.Cut(rest, []byte(labelMark))
		c.sent = string(id)
	}
	return c.Conn.Write(p)
}

func (c *labelConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && c.sent != "" {
		c.unanswered.ids.Store(c.sent, true)
	}
	c.sent = ""
	return n, err
}

func TestWriteThatGoRedisSendsTwiceIsNoSuccess(t *testing.T) {
	// The replica takes over so soon that go-redis completes the calls that were under way.
	c := cell{
		call: set, event: deadMaster, callers: ownPace, deployment: plain, classes: []time.Duration{0},
		seed: 1, rate: 100, roundTrip: 50 * ms, lasts: ms,
	}
	require.Contains(t, measure(t, c, 20).errs, errSentTwice)
	c.call = get
	require.NotContains(t, measure(t, c, 20).errs, errSentTwice)
}
