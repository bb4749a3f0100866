//go:build integration

package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A slowness describes one reason why a healthy node may answer late.
type slowness struct {
	name    string
	lasts   time.Duration
	suspect bool // true if the client is expected to mark the node as suspect while it is slow
	begin   func(c *harness.Cluster, addr string)
	end     func(c *harness.Cluster, addr string) // ends the slowness; nil if the slowness ends by itself
}

const (
	quarter = 250 * time.Millisecond
	second  = time.Second
)

func pause(c *harness.Cluster, addr string)  { require.NoError(c.T, c.Pause(addr)) }
func resume(c *harness.Cluster, addr string) { require.NoError(c.T, c.Resume(addr)) }

func do(args ...any) func(c *harness.Cluster, addr string) {
	return func(c *harness.Cluster, addr string) { c.MustDo(addr, args...) }
}

// Commands for a slow node wait, and succeed when the node answers again. There are no other effects: other
// nodes are not slower, no connection breaks, no circuit breaker opens, and no write runs twice.
func TestHeavy_SlowNodeCausesNoError(t *testing.T) {
	integration.Require(t) // slow
	for _, slow := range []slowness{
		{name: "a Lua loop of 250 ms", lasts: quarter, begin: pause, end: resume},
		{name: "CLIENT PAUSE ALL", lasts: quarter, begin: do("client", "pause", quarter.Milliseconds(), "all")},
		{name: "CLIENT PAUSE WRITE", lasts: quarter, begin: do("client", "pause", quarter.Milliseconds(), "write")},
		{name: "LOADING", lasts: second, begin: func(c *harness.Cluster, addr string) {
			time.AfterFunc(second, c.AnswerAll(clustertest.Selector{Addr: addr}, harness.Loading).Remove)
		}},
		{name: "a stall of a second", lasts: second, suspect: true, begin: pause, end: resume},
		{name: "399 ms without an answer", lasts: suspectAfter - time.Millisecond, begin: pause, end: resume},
	} {
		t.Run(slow.name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) { testSlow(c, slow) })
		})
	}
}

// longestPause is the longest time that the client waits before it retries a command that the node has refused.
const longestPause = 600 * time.Millisecond

func testSlow(c *harness.Cluster, slow slowness) {
	addr := c.Masters()[0]
	client, events := c.WatchConnected()
	calls, stop := c.StartLoad(client)
	time.Sleep(second)
	start := time.Now()
	slow.begin(c, addr)
	time.Sleep(slow.lasts - time.Microsecond)
	dialsWhileSlow := c.Network.Dials(addr)
	time.Sleep(time.Microsecond)
	if slow.end != nil {
		slow.end(c, addr)
	}
	time.Sleep(2 * second)
	stop()

	for node := 1; node < 3; node++ {
		for _, write := range []bool{false, true} {
			longest, n := calls.Longest(node, write, start, time.Time{})
			require.Zero(c.T, longest, "calls to other nodes take no longer")
			require.Greater(c.T, n, int(2*second/time.Millisecond))
		}
	}
	longest, _ := calls.Longest(0, true, start, time.Time{})
	c.T.Logf("the longest call took %v", longest)
	require.LessOrEqual(c.T, longest, slow.lasts+longestPause)
	c.RequireEachWriteOnce(client, calls)

	synctest.Wait()
	require.Empty(c.T, events.Of(harness.BreakerOpened, harness.Down, harness.MapChanged))
	if slow.suspect {
		require.Len(c.T, events.Of(harness.Suspect), 1)
		require.Equal(c.T, start.Add(slow.lasts), events.Of(harness.Up)[0].At, "up as soon as it answers")
	} else {
		require.Empty(c.T, events.Of(harness.Suspect))
		require.LessOrEqual(c.T, dialsWhileSlow-2, 7, "besides the first dial of each client: one for reads, three shared and two borrowed ones for writes, one for probes")
		// The node resumes its connections in any order. If a borrowed one overtakes a shared one, the waiting calls overflow.
		require.LessOrEqual(c.T, c.Network.Dials(addr)-dialsWhileSlow, 2*20, "at most the overflow for reads and that for writes")
	}
	requireNoFaults(c.T, client)
}

// requireNoFaults checks that no connection broke while commands were in flight on it.
func requireNoFaults(t *testing.T, client *slotmesh.Client) {
	t.Helper()
	for _, n := range client.Stats().Nodes {
		for _, f := range []routing.Fault{routing.FaultBroken, routing.FaultTimeout, routing.FaultDial, routing.FaultDialTimeout, routing.FaultContext} {
			require.Zero(t, n.Faults[f], "%s: %s", n.Addr, f)
		}
		require.Equal(t, routing.NodeUp, n.Health)
		require.Equal(t, routing.BreakerClosed, n.Breaker)
	}
}

const luaLoop = `local t0 = redis.call('time')
local now
repeat now = redis.call('time') until (now[1]-t0[1])*1000000 + now[2]-t0[2] > ARGV[1]*1000
return 1`

// keepBusy returns a function that blocks a real node for d. How it blocks the node depends on the server version:
//   - Older servers run a Lua loop that watches the clock.
//   - Newer servers run DEBUG SLEEP. They freeze the clock during a script, so the Lua loop would never end.
func keepBusy(d time.Duration) func(c *harness.Cluster, addr string) {
	return func(c *harness.Cluster, addr string) {
		if c.Nodes.(*realcluster.Cluster).Version().AtLeast(realcluster.Redis(7, 2), realcluster.Valkey(7, 2)) {
			c.MustDo(addr, "debug", "sleep", d.Seconds())
		} else {
			c.MustDo(addr, "eval", luaLoop, 0, d.Milliseconds())
		}
	}
}

// This test runs in real time and shares the CPU with other processes, so it tolerates slower calls to the healthy
// nodes.
func TestSlowRealNodeCausesNoError(t *testing.T) {
	for _, slow := range []slowness{
		{name: "a command of 250 ms", lasts: quarter, begin: keepBusy(quarter)},
		{name: "CLIENT PAUSE ALL", lasts: quarter, begin: do("client", "pause", quarter.Milliseconds(), "all")},
		{name: "CLIENT PAUSE WRITE", lasts: quarter, begin: do("client", "pause", quarter.Milliseconds(), "write")},
		{name: "a command of a second", lasts: second, suspect: true, begin: keepBusy(second)},
		{name: "SIGSTOP", lasts: second, suspect: true, begin: pause, end: resume},
	} {
		t.Run(slow.name, func(t *testing.T) {
			harness.Real(t, func(c *harness.Cluster) { testSlowReal(c, slow) })
		})
	}
}

func testSlowReal(c *harness.Cluster, slow slowness) {
	addr := c.Masters()[0]
	client, events := c.Watch()
	calls, stop := c.StartLoad(client)
	calls.Await(c.T, 600)
	start := time.Now()
	slow.begin(c, addr)
	if slow.end != nil {
		time.Sleep(slow.lasts)
		slow.end(c, addr)
	}
	over := start.Add(slow.lasts)
	c.Eventually("the node answers again", func() bool { _, n := calls.Longest(0, true, over, time.Time{}); return n > 100 })
	stop()
	for node := range 3 {
		longest, n := calls.Longest(node, true, start, over)
		c.T.Logf("node %d: %d writes meanwhile, the longest took %v", node, n, longest)
	}
	c.RequireEachWriteOnce(client, calls)
	c.T.Logf("suspect %d times", len(events.Of(harness.Suspect)))
	require.Empty(c.T, events.Of(harness.BreakerOpened, harness.Down, harness.MapChanged))
	// Normally no node should have been marked as suspect. But on a busy machine, any node can reply late enough to
	// become suspect. So skip that check if any call took nearly as long as suspectAfter, or longer.
	var slowest time.Duration
	for i := range 6 {
		longest, _ := calls.Longest(i/2, i%2 == 0, time.Time{}, time.Time{})
		slowest = max(slowest, longest)
	}
	if !slow.suspect && slowest < suspectAfter*9/10 {
		require.Empty(c.T, events.Of(harness.Suspect))
	}
	requireNoFaults(c.T, client)
}
