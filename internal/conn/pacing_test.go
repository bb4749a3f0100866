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

// runRounds lets the given number of callers send one request each, again and again, for the duration d. The node
// answers each round after roundTrip.
func runRounds(t *testing.T, c *Conn, p *conntest.Peer, callers int, roundTrip, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		var round []*waitingCaller
		for range callers {
			round = append(round, submitAndWait(t, c, exchange("a")))
		}
		for range callers {
			p.ReadRequest()
		}
		time.Sleep(roundTrip)
		p.Reply(strings.Repeat(bulk("a"), callers))
		for _, caller := range round {
			caller.requireReply(t, bulk("a"))
		}
	}
}

func TestPacingTellsASlowerRouteFromABusyNode(t *testing.T) {
	const fast, slow = 10 * time.Millisecond, 200 * time.Millisecond
	for name, test := range map[string]struct {
		callers int
		during  time.Duration
		delay   time.Duration
	}{
		"slow with few callers":           {callers: 2, during: 3 * basePeriod},
		"briefly slow with few callers":   {callers: 2, during: basePeriod / 2, delay: maxPause},
		"slow for long with many callers": {callers: 4 * fewExchanges, during: 6 * basePeriod, delay: maxPause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := connect(t, Options{})
				c.pacing = newPacing(&peeker{tls: true})
				runRounds(t, c, p, 1, fast, 20*fast)
				runRounds(t, c, p, test.callers, slow, test.during)

				submitAndWait(t, c, exchange("first"))
				p.ReadRequest()
				start := time.Now()
				submitAndWait(t, c, exchange("second"))
				p.ReadRequest()
				require.Equal(t, test.delay, time.Since(start))
			})
		})
	}
}
