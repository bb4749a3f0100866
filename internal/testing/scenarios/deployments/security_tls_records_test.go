//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestPopsBeyondThePoolShareRecords(t *testing.T) {
	withTLSQueue(t, func(t *testing.T, q *tlsQueue) {
		const workers = 10 * tlsPool
		q.pop(t, workers) // opens connections, and shows that the server is fast
		require.LessOrEqual(t, q.pop(t, workers), 25*tlsTrip, "with a connection for each call, it would take 100 round trips")
	})
}

func TestNoPopWaitsForAnotherWhileThePoolHasRoom(t *testing.T) {
	withTLSQueue(t, func(t *testing.T, q *tlsQueue) {
		q.pop(t, 1)
		atOnce(tlsPool, func() { q.BLPop(t.Context(), time.Second, "jobs") }) // opens connections
		var all sync.WaitGroup
		for range tlsPool {
			all.Go(func() { assert.Equal(t, 10*tlsTrip, q.pop(t, 1)) })
			time.Sleep(tlsTrip / tlsPool)
		}
		all.Wait()
	})
}

// A connection that breaks loses the replies to all its pops, and a slow server makes them miss their deadlines.
func TestSlowServerGetsFewPopsAtOnce(t *testing.T) {
	withTLSQueue(t, func(t *testing.T, q *tlsQueue) {
		q.pop(t, tlsPool)
		time.Sleep(time.Second)
		require.NoError(t, q.RPush(t.Context(), "jobs", slices.Repeat([]any{"job"}, 1000)...).Err())
		require.NoError(t, q.server.Latency(q.server.Addr(), 20*tlsTrip))
		var taken atomic.Int32
		atOnce(1000, func() {
			ctx, cancel := context.WithTimeout(t.Context(), 10*tlsTrip)
			defer cancel()
			if q.LPop(ctx, "jobs").Err() == nil {
				taken.Add(1)
			}
		})
		require.LessOrEqual(t, int(taken.Load()), tlsPool)
		require.EqualValues(t, 1000-taken.Load(), q.LLen(t.Context(), "jobs").Val())
	})
}

func TestCallersThatLeaveARecordLoseNoJobAndNoConnection(t *testing.T) {
	withTLSQueue(t, func(t *testing.T, q *tlsQueue) {
		const workers, each = 200, 20
		require.NoError(t, q.RPush(t.Context(), "jobs", slices.Repeat([]any{"job"}, workers*each)...).Err())
		var calls, taken atomic.Int64
		atOnce(workers, func() {
			for range each {
				ctx, cancel := context.WithCancel(t.Context())
				timer := time.AfterFunc(time.Duration(calls.Add(1)%4)*tlsTrip, cancel) // just when a connection becomes free
				if err := q.LPop(ctx, "jobs").Err(); err == nil {
					taken.Add(1)
				} else {
					assert.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err), err)
				}
				timer.Stop()
				cancel()
			}
		})
		require.Equal(t, workers*each-taken.Load(), q.LLen(t.Context(), "jobs").Val())
		time.Sleep(time.Second)
		stats := q.PoolStats()
		require.LessOrEqual(t, int(stats.TotalConns-stats.IdleConns), 3, "only shared connections are in use")
	})
}

// withSlots runs a test with a distant cluster of one master. Its client has opened no connection for pops.
func withSlots(t *testing.T, test func(t *testing.T, q distantQueue)) {
	synctest.Test(t, func(t *testing.T) {
		q := distantQueue{cluster: clustertest.Start(t, clustertest.Config{Masters: 1, InMemory: true, TLS: clustertest.ValidCertificate})}
		q.setRoundTrip(t, queueRoundTrip)
		q.Client = slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: q.cluster.Addrs(), Dialer: q.cluster.Dialer, PoolSize: 10})
		defer q.Close()
		require.NoError(t, q.Ready(t.Context()))
		test(t, q)
	})
}

// forSlots returns n requests of 1 KB, whose keys take turns among the given number of slots.
func forSlots(n, slots int, script string) (cmds [][]any) {
	for i := range n {
		cmds = append(cmds, []any{"eval", script, 1, fmt.Sprint("key:", i%slots), strings.Repeat("x", 1000)})
	}
	return cmds
}

const popOrZero = "return redis.call('lpop', KEYS[1]) or 0"

func TestLongPipelineOfPopsIsSpreadBySlot(t *testing.T) {
	for name, c := range map[string]struct {
		cmds       [][]any
		roundTrips int
	}{
		"many slots":         {forSlots(1000, 1000, popOrZero), 5},
		"two slots":          {forSlots(280, 2, popOrZero), 10},
		"one slot":           {forSlots(140, 1, popOrZero), 10},
		"no pops":            {forSlots(500, 500, "return redis.call('setnx', KEYS[1], ARGV[1])"), 1},
		"a command for none": {append(forSlots(140, 140, popOrZero), []any{"publish", "done", 1}), 10},
	} {
		t.Run(name, func(t *testing.T) {
			withSlots(t, func(t *testing.T, q distantQueue) {
				_, _, err := q.run(t.Context(), c.cmds) // opens connections
				require.NoError(t, err)
				_, took, err := q.run(t.Context(), c.cmds)
				require.NoError(t, err)
				require.EqualValues(t, c.roundTrips, took/queueRoundTrip)
			})
		})
	}
}

func TestSpreadPipelineKeepsTheOrderOfEachKey(t *testing.T) {
	const keys = 50
	withSlots(t, func(t *testing.T, q distantQueue) {
		p := q.Pipeline()
		for _, args := range forSlots(1000, keys, "redis.call('lpop', '{' .. KEYS[1] .. '}none') return redis.call('incr', KEYS[1])") {
			p.Do(t.Context(), args...)
		}
		results, err := p.Exec(t.Context())
		require.NoError(t, err)
		for i, cmd := range results {
			require.EqualValues(t, 1+i/keys, cmd.(*redis.Cmd).Val())
		}
	})
}

// If the rest of the pipeline failed, its caller might drop the jobs that it has got.
func TestSpreadPipelineWaitsForItsConnectionsAfterTheDeadlineOnceItHasBegun(t *testing.T) {
	for name, hasBegun := range map[string]bool{"begun": true, "not begun": false} {
		t.Run(name, func(t *testing.T) {
			withSlots(t, func(t *testing.T, q distantQueue) {
				if hasBegun {
					require.Equal(t, redis.Nil, q.LPop(t.Context(), "jobs").Err()) // opens one connection
				} else {
					atOnce(int(q.PoolStats().IdleConns), func() { go q.BLPop(t.Context(), time.Second, "jobs") })
					synctest.Wait()
				}
				ctx, cancel := context.WithTimeout(t.Context(), queueRoundTrip/2)
				defer cancel()
				_, took, err := q.run(ctx, forSlots(200, 200, popOrZero))
				if hasBegun {
					require.NoError(t, err)
					return
				}
				require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
				require.Equal(t, queueRoundTrip/2, took)
			})
		})
	}
}

func TestSpreadPipelinesLeaveConnectionsToSinglePops(t *testing.T) {
	withSlots(t, func(t *testing.T, q distantQueue) {
		var pipelines sync.WaitGroup
		defer pipelines.Wait()
		for range 3 {
			pipelines.Go(func() {
				_, _, err := q.run(t.Context(), forSlots(3000, 3000, popOrZero))
				assert.NoError(t, err)
			})
			synctest.Wait()
		}
		time.Sleep(5 * queueRoundTrip)
		took := atOnce(1, func() { assert.Equal(t, redis.Nil, q.LPop(t.Context(), "jobs").Err()) })
		require.LessOrEqual(t, took, 5*queueRoundTrip, "a new connection and one round trip")
	})
}

func TestPopsThatEndAtTheirDeadlineShareNoRecord(t *testing.T) {
	withTLSQueue(t, func(t *testing.T, q *tlsQueue) {
		const rounds = 10
		client := slotmesh.NewClient(&redis.Options{Addr: q.server.Addr(), Dialer: q.server.Dialer, PoolSize: tlsPool, ContextTimeoutEnabled: true})
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for range 3 {
			took := atOnce(rounds*tlsPool, func() { assert.Equal(t, redis.Nil, client.LPop(ctx, "jobs").Err()) })
			require.GreaterOrEqual(t, took, rounds*tlsTrip)
		}
	})
}
