//go:build integration

package client_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// usual is the normal latency of each node in the hedging tests.
const usual = 2 * time.Millisecond

// hedged runs a test on a shard with two replicas, with hedging enabled: the client sends a slow read to a second node
// as well. When the test begins, the client already knows the latencies of the nodes.
//
// Every read goes first to the first replica, the only node in the client's zone. The other nodes get a read only when
// it is hedged.
func hedged(t *testing.T, share float64, test func(c *cluster)) {
	t.Helper()
	change := []func(*slotmesh.Options){zoned("here", routing.PreferReplica), func(o *slotmesh.Options) { o.Hedge = share }}
	cfg := harness.Config{Masters: 1, Replicas: 2, Zones: []string{"", "here", "there"}}
	embedded(t, cfg, func(c *cluster) {
		c.setLatencies(usual, usual, usual)
		c.reads(c.T.Context(), 0, 700)
		for share > 0 && !c.connectedToAll() { // hedging needs open connections: cause slow reads until all nodes are connected
			c.faultNextRead(c.replicas(0)[0], clustertest.Pass, 20*time.Millisecond)
			c.reads(c.T.Context(), 0, 1)
			time.Sleep(time.Second)
		}
		test(c)
	}, change...)
}

// connectedToAll reports whether the client has an open connection to every node, according to Client.Stats. The
// statistics can contain outdated entries, such as a replica that is listed as a master. These entries are ignored.
func (c *cluster) connectedToAll() bool {
	return !slices.ContainsFunc(c.Client.Stats().Nodes, func(n routing.NodeStats) bool {
		return n.Conns == 0 && n.Replica == slices.Contains(c.replicas(0), n.Addr)
	})
}

// faultNextRead disturbs the next read that a node receives.
func (c *cluster) faultNextRead(addr string, kind clustertest.FaultKind, delay time.Duration) {
	c.Faults.Fault(clustertest.Fault{
		Match: clustertest.Selector{Addr: addr, Command: "get"}, Kind: kind, Delay: delay,
	})
}

// One node is sometimes slow. With hedging, the 99th percentile of the read latency must stay close to the usual
// latency. The fraction of reads that are hedged must not exceed Options.Hedge.
func TestHedgingShortensTheTail(t *testing.T) {
	const stall = 12 * time.Millisecond
	tail := func(share float64) (p99 time.Duration) {
		hedged(t, share, func(c *cluster) {
			before := c.Client.Stats()
			const n = 3000
			rnd := rand.New(rand.NewPCG(1, 1))
			took := make([]time.Duration, n)
			for i := range took {
				if rnd.IntN(60) == 0 { // delay the next read; later reads queue behind it
					c.faultNextRead(c.replicas(0)[0], clustertest.Pass, stall)
				}
				begun := time.Now()
				c.reads(c.T.Context(), 0, 1)
				took[i] = time.Since(begun)
			}
			slices.Sort(took)
			p99 = took[n*99/100]
			after := c.Client.Stats()
			hedged := after.Hedged - before.Hedged
			c.T.Logf("share %v: p50 %v, p99 %v, max %v, %d hedged, %d won", share, took[n/2], p99, took[n-1], hedged, after.HedgesWon-before.HedgesWon)
			require.LessOrEqual(c.T, float64(after.Hedged), 10+share*(n+900))
		})
		return p99
	}
	require.GreaterOrEqual(t, tail(0), stall)
	require.LessOrEqual(t, tail(0.1), 4*usual)
}

// The fraction of reads that are hedged must not exceed Options.Hedge, even if a node stays slow and many callers are
// waiting for it.
func TestNoMoreReadsAreHedgedThanTheShare(t *testing.T) {
	for _, share := range []float64{0, 0.01, 0.05, 0.5} {
		hedged(t, share, func(c *cluster) {
			before := c.Client.Stats()
			require.NoError(c.T, c.Faults.Latency(c.replicas(0)[0], 40*time.Millisecond))
			const callers, each = 200, 4
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() { c.reads(c.T.Context(), 0, each) })
			}
			wg.Wait()
			hedged := c.Client.Stats().Hedged - before.Hedged
			c.T.Logf("share %v: %d of %d were hedged", share, hedged, callers*each)
			require.LessOrEqual(c.T, float64(c.Client.Stats().Hedged), 10+share*(callers*each+800))
			if share > 0 {
				require.Positive(c.T, hedged)
			}
		})
	}
}

func TestWritesAndReadsOfMastersAreNotHedged(t *testing.T) {
	hedged(t, 1, func(c *cluster) {
		before, ctx := c.Client.Stats().Hedged, c.T.Context()
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{}, Count: -1, Delay: 30 * time.Millisecond})
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(0, "x"), "x", 0).Err())
		require.NoError(c.T, c.Client.Incr(slotmesh.Idempotent(ctx), harness.KeyOn(0, "n")).Err())
		require.NoError(c.T, c.get(slotmesh.WithReadFrom(ctx, routing.ReadMaster), 0))
		require.NoError(c.T, c.Client.Eval(ctx, "return redis.call('get', KEYS[1])", []string{harness.KeyOn(0, "0")}).Err())
		require.Equal(c.T, before, c.Client.Stats().Hedged)
		require.NoError(c.T, c.get(ctx, 0))
		require.Equal(c.T, before+1, c.Client.Stats().Hedged)
	})
}

func TestBatchOfOneRequestIsHedged(t *testing.T) {
	hedged(t, 1, func(c *cluster) {
		before, ctx, key := c.Client.Stats().Hedged, c.T.Context(), harness.KeyOn(0, "batch")
		_, err := batch.MSet(ctx, c.Client, []batch.Pair{{Key: key, Value: "x"}})
		require.NoError(c.T, err)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "get"}, Delay: 30 * time.Millisecond})
		values, err := batch.MGet(ctx, c.Client, []string{key})
		require.NoError(c.T, err)
		require.Equal(c.T, map[string]string{key: "x"}, values.Map())
		require.Equal(c.T, before+1, c.Client.Stats().Hedged)
	})
}

// A hedged read goes to two nodes, but it must have exactly one result, whatever the nodes answer. Afterwards the
// connections are still usable, and no request is left in flight.
func TestHedgedReadHasOneResult(t *testing.T) {
	const slow = 60 * time.Millisecond
	tests := map[string]struct {
		first, second           clustertest.FaultKind
		firstAfter, secondAfter time.Duration
		refuse                  string        // the error reply of the second node, if it refuses the read
		within                  time.Duration // maximum duration of the read
		won                     int64
		breaks                  bool
	}{
		"the second answers":               {firstAfter: slow, within: 4 * usual, won: 1},
		"the first answers after all":      {firstAfter: 8 * time.Millisecond, secondAfter: slow, within: 12 * time.Millisecond},
		"both answer at once":              {firstAfter: slow, secondAfter: slow - usual, within: slow + 2*usual, won: -1},
		"the first breaks":                 {first: clustertest.Reset, firstAfter: 10 * time.Millisecond, secondAfter: 20 * time.Millisecond, within: 30 * time.Millisecond, won: 1, breaks: true},
		"the second breaks":                {firstAfter: 20 * time.Millisecond, second: clustertest.Reset, within: 30 * time.Millisecond, breaks: true},
		"both break":                       {first: clustertest.Reset, firstAfter: 10 * time.Millisecond, second: clustertest.ResetReply, within: 50 * time.Millisecond, breaks: true},
		"the first answers garbage":        {first: clustertest.Garbage, firstAfter: 10 * time.Millisecond, secondAfter: 20 * time.Millisecond, within: 20*time.Millisecond + 4*usual, won: 1, breaks: true},
		"the second refuses":               {firstAfter: 20 * time.Millisecond, second: clustertest.Answer, refuse: "-LOADING Redis is loading the dataset in memory\r\n", within: 24 * time.Millisecond},
		"the second redirects":             {firstAfter: 20 * time.Millisecond, second: clustertest.Answer, refuse: "-MOVED 0 127.0.0.1:1\r\n", within: 24 * time.Millisecond},
		"the second refuses, one breaks":   {first: clustertest.Reset, firstAfter: 20 * time.Millisecond, second: clustertest.Answer, refuse: "-LOADING x\r\n", within: 100 * time.Millisecond, won: -1, breaks: true},
		"the first is silent for a moment": {first: clustertest.Pass, firstAfter: 300 * time.Millisecond, within: 4 * usual, won: 1, breaks: true},
	}
	for name, p := range tests {
		t.Run(name, func(t *testing.T) {
			hedged(t, 1, func(c *cluster) {
				first, second := c.replicas(0)[0], c.replicas(0)[1]
				others := []string{second, c.Masters()[0]} // one of these nodes may receive the hedged read
				before := c.Client.Stats()
				c.faultNextRead(first, p.first, p.firstAfter)
				for _, addr := range others {
					c.Faults.Fault(clustertest.Fault{
						Match: clustertest.Selector{Addr: addr, Command: "get"},
						Kind:  p.second, Delay: p.secondAfter, Reply: p.refuse,
					})
				}
				begun := time.Now()
				c.reads(c.T.Context(), 0, 1)
				took := time.Since(begun)
				after := c.Client.Stats()
				c.T.Logf("after %v", took)
				require.LessOrEqual(c.T, took, p.within)
				require.EqualValues(c.T, 1, after.Hedged-before.Hedged)
				if p.won >= 0 {
					require.Equal(c.T, p.won, after.HedgesWon-before.HedgesWon)
				}
				time.Sleep(time.Second)
				c.useUpFaults()
				c.requireUsable(before, p.breaks)
			})
		})
	}
}

// useUpFaults removes the injected faults that have not fired yet, so that they cannot affect later reads. It sends
// one read to each node to fire the fault. One read is enough, because a node has at most one such fault.
func (c *cluster) useUpFaults() {
	for _, addr := range c.Addrs() {
		_, _ = c.Do(c.T.Context(), addr, "get", "x")
	}
}

// requireUsable checks that no request is in flight, and that reads use the same connections as before. If the
// parameter `broken` is true, some connections may be new.
func (c *cluster) requireUsable(before routing.Stats, broken bool) {
	c.T.Helper()
	for _, from := range []routing.ReadFrom{routing.ReadMaster, routing.ReadReplica, routing.PreferReplica} {
		for range 3 {
			require.NoError(c.T, c.get(slotmesh.WithReadFrom(c.T.Context(), from), 0))
		}
	}
	time.Sleep(time.Second)
	after := c.Client.Stats()
	require.Zero(c.T, after.Running)
	for i, n := range after.Nodes {
		require.Zero(c.T, n.InFlight, n.Addr)
		require.LessOrEqual(c.T, n.Conns, 2)
		if !broken {
			require.Equal(c.T, before.Nodes[i].Conns, n.Conns, n.Addr)
			require.Equal(c.T, before.Nodes[i].Dials, n.Dials, n.Addr)
		}
	}
}

func TestContextEndsAHedgedRead(t *testing.T) {
	hedged(t, 1, func(c *cluster) {
		const slow = 80 * time.Millisecond
		for _, cancels := range []bool{false, true} {
			before := c.Client.Stats()
			for _, addr := range c.Addrs() {
				c.faultNextRead(addr, clustertest.Pass, slow)
			}
			ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Millisecond)
			want := context.DeadlineExceeded
			if cancels {
				cancel()
				ctx, cancel = context.WithCancel(c.T.Context())
				time.AfterFunc(20*time.Millisecond, cancel)
				want = context.Canceled
			}
			begun := time.Now()
			err := c.get(ctx, 0)
			cancel()
			require.ErrorIs(c.T, err, want)
			require.Equal(c.T, 20*time.Millisecond, time.Since(begun))
			require.EqualValues(c.T, 1, c.Client.Stats().Hedged-before.Hedged)
			time.Sleep(time.Second)
			c.useUpFaults()
			c.requireUsable(before, false)
		}
	})
}

// A hedged read goes to two nodes and returns the first reply. The request to the slower node stays in flight, so
// later reads on that connection queue behind it. These later reads are hedged too, up to the limit in Options.Hedge.
// The reads that are not hedged must return as soon as the slower node replies.
func TestSlowerOfTwoReadsDelaysNobody(t *testing.T) {
	for _, share := range []float64{1, 0.02} {
		hedged(t, share, func(c *cluster) {
			const slow, later = 90 * time.Millisecond, 50
			c.faultNextRead(c.replicas(0)[0], clustertest.Pass, slow)
			begun := time.Now()
			c.reads(c.T.Context(), 0, 1)
			require.LessOrEqual(c.T, time.Since(begun), 4*usual)
			before := c.Client.Stats().Hedged
			var callers sync.WaitGroup
			for range later {
				callers.Go(func() {
					c.reads(slotmesh.WithReadFrom(c.T.Context(), routing.PreferReplica), 0, 1)
					if took := time.Since(begun); took > slow+4*usual {
						c.T.Errorf("share %v: a read behind the slower one took %v", share, took)
					}
				})
			}
			callers.Wait()
			if share < 1 {
				require.Less(c.T, int(c.Client.Stats().Hedged-before), later, "some reads were not hedged")
				require.GreaterOrEqual(c.T, time.Since(begun), slow, "they waited for the slower node")
			}
		})
	}
}

// Reads of a quiet time must not save up a budget with which all reads of a later slow time are sent twice.
func TestHedgeBudgetOfQuietTimesExpires(t *testing.T) {
	const share, slowReads = 0.05, 300
	hedged(t, share, func(c *cluster) {
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() { c.reads(c.T.Context(), 0, 60) })
		}
		callers.Wait()
		before := c.Client.Stats().Hedged
		require.NoError(c.T, c.Faults.Latency(c.replicas(0)[0], 40*time.Millisecond))
		for range slowReads {
			callers.Go(func() { c.reads(c.T.Context(), 0, 1) })
		}
		callers.Wait()
		n := c.Client.Stats().Hedged - before
		require.Positive(c.T, n)
		require.LessOrEqual(c.T, float64(n), 10+share*(1000+slowReads))
	})
}

// A read into the caller's buffer needs a dedicated connection at a node that has sent a huge reply to it before. If
// none is idle, the read is not hedged, and the connection that is being opened must go back to the pool.
func TestHedgedReadsLeaveNoBorrowedConnections(t *testing.T) {
	cfg := harness.Config{Masters: 1, Replicas: 1, Client: func(o *slotmesh.Options) { o.Hedge, o.ReadFrom = 1, slotmesh.PreferReplica }}
	cfg.Embedded(t, func(c *harness.Cluster) {
		t, ctx, keys := c.T, c.Context(), []string{"a", "b", "c", "d"}
		read := func(ctx context.Context, key string) error {
			return c.Client.GetToBuffer(ctx, key, make([]byte, 2<<20)).Err()
		}
		for _, key := range keys {
			require.NoError(t, c.Faults.Set(ctx, key, strings.Repeat("x", 1<<20+100)))
			require.NoError(t, read(slotmesh.WithReadFrom(ctx, routing.ReadMaster), key))
		}
		c.SetLatency(usual)
		for range 800 {
			c.Client.Get(ctx, "small")
		}
		busy := func() uint32 {
			time.Sleep(time.Second)
			s := c.Client.PoolStats()
			return s.TotalConns - s.IdleConns
		}
		before := busy()
		require.NoError(t, c.Faults.Latency(c.Addrs()[1], 30*time.Millisecond))
		errs := make([]error, len(keys))
		for i, key := range keys {
			c.Callers.Go(func() { errs[i] = read(ctx, key) })
		}
		c.Callers.Wait()
		require.Equal(t, make([]error, len(keys)), errs)
		require.Equal(t, before, busy())
	})
}
