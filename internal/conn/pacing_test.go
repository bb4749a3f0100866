package conn

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/conn/conntest"
)

var busyNode = []time.Duration{time.Millisecond, 4 * time.Millisecond, 4 * time.Millisecond, 4 * time.Millisecond}

// connectPaced returns a connection with pacing. The connection has already measured round trips of the given
// durations. It has also sent one more request, which is not answered yet.
func connectPaced(t *testing.T, roundTrips ...time.Duration) (*Conn, *conntest.Peer) {
	c, p := connect(t, Options{})
	c.pacing = newPacing(&peeker{tls: true})
	for _, d := range roundTrips {
		caller := submitAndWait(t, c, exchange("earlier"))
		p.ReadRequest()
		time.Sleep(d)
		p.Reply(bulk("earlier"))
		caller.requireReply(t, bulk("earlier"))
	}
	start := time.Now()
	submitAndWait(t, c, exchange("first"))
	p.ReadRequest()
	require.Zero(t, time.Since(start), "a request on an idle connection never waits")
	return c, p
}

func TestOnlyTLSIsPaced(t *testing.T) {
	require.Nil(t, connectTCP(t, false).c.pacing)
	require.NotNil(t, connectTCP(t, true).c.pacing)
}

func TestOnlySmallWritesToABusyNodeWait(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		roundTrips []time.Duration
		size       int
		delay      time.Duration
	}{
		"new connection":   {},
		"distant node":     {roundTrips: []time.Duration{10 * ms, 12 * ms, 20 * ms, 15 * ms}},
		"busy node":        {roundTrips: busyNode, delay: maxPause},
		"no longer busy":   {roundTrips: append(busyNode, ms)},
		"one slow reply":   {roundTrips: busyNode[:2]},
		"a record is full": {roundTrips: busyNode, size: maxRecord},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := connectPaced(t, test.roundTrips...)
				start := time.Now()
				submitAndWait(t, c, exchange(strings.Repeat("x", test.size)))
				require.Len(t, p.ReadRequest()[1], test.size)
				require.Equal(t, test.delay, time.Since(start))
			})
		})
	}
}

func TestReplyEndsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connectPaced(t, busyNode...)
		time.Sleep(busyNode[1]) // make this round trip slow too, so that the node still counts as busy
		start := time.Now()
		a, b := submitAndWait(t, c, exchange("a")), submitAndWait(t, c, exchange("b"))
		require.False(t, c.HasWritten(a.x))
		p.Reply(bulk("first"))
		go p.Echo()
		a.requireReply(t, bulk("a"))
		b.requireReply(t, bulk("b"))
		require.Zero(t, time.Since(start))
	})
}

func TestPausedRequestIsUnsentAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connectPaced(t, busyNode...)
		paused := submitAndWait(t, c, exchange("a"))
		c.Close()
		require.ErrorIs(t, <-paused.err, ErrClosed)
		require.True(t, c.Unsent(paused.x, 0))
	})
}

func TestFullRecordEndsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connectPaced(t, busyNode...)
		small := submitAndWait(t, c, exchange("a"))
		require.False(t, c.HasWritten(small.x))
		submitAndWait(t, c, exchange(strings.Repeat("x", maxRecord)))
		require.True(t, c.HasWritten(small.x))
	})
}

func TestWithdrawnRequestIsNoRoundTrip(t *testing.T) {
	p := newPacing(&peeker{tls: true})
	p.noteWrite(&segment{size: 20, removedBytes: 10}, 0)
	require.Zero(t, p.sampleTime)
}
