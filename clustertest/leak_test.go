//go:build integration

package clustertest_test

import (
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// resources contains the resource usage of the process. The field `heap` is in bytes.
type resources struct {
	goroutines, files int
	heap              uint64
}

// measure returns the resources that the process uses. It runs the garbage
// collector first, so that only memory in use is counted.
func measure() resources {
	for range 3 {
		runtime.GC()
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	open, _ := os.ReadDir("/proc/self/fd") // on Linux only; elsewhere the result is empty
	return resources{runtime.NumGoroutine(), len(open), stats.HeapAlloc}
}

// requireNoLeak checks that the process uses no more resources than in the measurement `before`. The heap may be up to
// 2 MiB larger, because the heap size may still include garbage that was just collected.
func requireNoLeak(t *testing.T, before resources) {
	t.Helper()
	const slack = 2 << 20
	var now resources
	eventually(t, func() bool {
		now = measure()
		return now.goroutines <= before.goroutines && now.files <= before.files && now.heap <= before.heap+slack
	})
	t.Logf("before %+v, after %+v", before, now)
}

// eventually waits until the function `done` returns true. If that takes too long, the test
// fails and logs all goroutines.
func eventually(t *testing.T, done func() bool) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for until := time.Now().Add(10 * time.Second); !done(); <-tick.C {
		if time.Now().After(until) {
			stacks := make([]byte, 1<<20)
			t.Fatalf("this still runs:\n%s", stacks[:runtime.Stack(stacks, true)])
		}
	}
}

// startUseClose starts a cluster, runs some commands with one client, and closes both.
func startUseClose(t *testing.T, cfg clustertest.Config) {
	t.Helper()
	c, err := clustertest.New(cfg)
	require.NoError(t, err)
	conn, err := c.Dial(t.Context(), c.Masters()[0])
	require.NoError(t, err)
	_, err = conn.Write([]byte("PING\r\n"))
	require.NoError(t, err)
	var pong [7]byte
	_, err = conn.Read(pong[:])
	require.NoError(t, err)
	require.Equal(t, "+PONG\r\n", string(pong[:]))
	require.NoError(t, c.Close())
	require.NoError(t, conn.Close())
}

// In the soak each case runs ten thousand times, which takes minutes.
func TestSized_CyclesLeakNothing(t *testing.T) {
	integration.Require(t) // slow
	for name, test := range map[string]struct {
		cfg   clustertest.Config
		times int
	}{
		"tcp":    {clustertest.Config{Replicas: 1}, integration.Size(10, 30)},
		"memory": {clustertest.Config{InMemory: true}, integration.Size(30, 300)},
	} {
		t.Run(name, func(t *testing.T) {
			if integration.Soak() {
				test.times = 10_000
			}
			startUseClose(t, test.cfg)
			before := measure()
			for range test.times {
				startUseClose(t, test.cfg)
			}
			requireNoLeak(t, before)
		})
	}
}

// closingStates contains functions that prepare a cluster before the test closes it. The
// parameter w is a connection to the first master.
var closingStates = map[string]func(t *testing.T, c *clustertest.Cluster, w *rawConn){
	"idle": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {},
	"blocked": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		other := dial(t, c, c.Masters()[0])
		w.send("BLPOP", keyOf(0, "list"), "0")
		eventually(t, func() bool { return strings.Contains(other.do("INFO clients"), "blocked_clients:1") })
	},
	"waiting for replicas": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		require.NoError(t, c.Pause(c.Addrs()[3]))
		w.expectOK("SET " + keyOf(0, "k") + " v")
		w.send("WAIT", "1", "0")
	},
	"held": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		hold := c.Hold(incr)
		w.send("INCR", keyOf(0, "n"))
		require.NoError(t, hold.Wait(t.Context(), 1))
	},
	"delayed": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		fault := c.Fault(clustertest.Fault{Match: incr, Delay: time.Hour})
		w.send("INCR", keyOf(0, "n"))
		require.NoError(t, fault.Wait(t.Context(), 1))
	},
	"dropped": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		fault := c.Fault(clustertest.Fault{Match: incr, Kind: clustertest.Drop})
		w.send("INCR", keyOf(0, "n"))
		require.NoError(t, fault.Wait(t.Context(), 1))
	},
	"late": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		require.NoError(t, c.Latency(c.Masters()[0], time.Hour))
		w.send("PING")
	},
	"paused": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		require.NoError(t, c.Pause(c.Masters()[0]))
		w.send("PING")
		dial(t, c, c.Masters()[0]).send("PING")
	},
	"paused by a client": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		w.expectOK("CLIENT PAUSE 1000000")
		w.send("PING")
	},
	"cut off": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		require.NoError(t, c.Cut(c.Masters()[0], clustertest.Clients))
		w.send("PING")
		dial(t, c, c.Masters()[0]).send("PING")
	},
	"asleep": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		w.send("DEBUG", "SLEEP", "3600")
	},
	"reading nothing": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		w.expectOK("SET " + keyOf(0, "k") + " " + strings.Repeat("v", 1<<20))
		for range 20 {
			w.send("GET", keyOf(0, "k"))
		}
	},
	"in a migration": func(t *testing.T, c *clustertest.Cluster, w *rawConn) {
		w.expectOK("SET " + keyOf(0, "k") + " v")
		require.NoError(t, c.BeginMigration(t.Context(), slotOf(0), c.Masters()[1]))
		require.NoError(t, c.Pause(c.Masters()[1]))
		host, port, _ := strings.Cut(c.Masters()[1], ":")
		w.send("MIGRATE", host, port, keyOf(0, "k"), "0", "3600000")
	},
}

func TestCloseLeaksNothingInAnyState(t *testing.T) {
	for name, disturb := range closingStates {
		for _, inMemory := range []bool{false, true} {
			t.Run(name+map[bool]string{false: " tcp", true: " memory"}[inMemory], func(t *testing.T) {
				before := runtime.NumGoroutine()
				c := clustertest.Start(t, clustertest.Config{Replicas: 1, InMemory: inMemory})
				w := dial(t, c, c.Masters()[0])
				disturb(t, c, w)
				require.NoError(t, c.Close())
				require.NoError(t, w.conn.Close())
				eventually(t, func() bool { return runtime.NumGoroutine() <= before })
			})
		}
	}
}
