//go:build integration

package client_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

const nodeStall = 50 * time.Millisecond

// hedgedShards runs a test on three shards with one replica each. The client reads from the masters, and hedges at the replicas.
func hedgedShards(t *testing.T, share float64, test func(c *cluster), change ...func(*slotmesh.Options)) {
	t.Helper()
	embedded(t, oneReplica, func(c *cluster) {
		c.SetLatency(usual)
		test(c)
	}, append(change, func(o *slotmesh.Options) { o.ReadFrom, o.Hedge = routing.PreferMaster, share })...)
}

// scatter sets n keys in many slots. The value of each is its name, followed by `padding` bytes.
func (c *cluster) scatter(n, padding int) (keys []string) {
	var pairs []batch.Pair
	for i := range n {
		keys = append(keys, "item:"+strconv.Itoa(i))
		pairs = append(pairs, batch.Pair{Key: keys[i], Value: keys[i] + strings.Repeat(" ", padding)})
	}
	_, err := batch.MSet(c.T.Context(), c.Client, pairs)
	require.NoError(c.T, err)
	time.Sleep(time.Second)
	return keys
}

// whileStalled repeats a call until the client knows its usual latency. It then makes the call once more while the nodes stall, and
// returns its time and the number of its hedged requests.
func (c *cluster) whileStalled(call func(), addrs ...string) (took time.Duration, hedged int64) {
	for range 25 {
		call()
	}
	for _, addr := range addrs {
		require.NoError(c.T, c.Faults.Latency(addr, nodeStall))
	}
	before, begun := c.Client.Stats().Hedged, time.Now()
	call()
	took, hedged = time.Since(begun), c.Client.Stats().Hedged-before
	c.SetLatency(usual)
	time.Sleep(time.Second)
	return took, hedged
}

func valuesOf(cmds []redis.Cmder) (values []string) {
	for _, cmd := range cmds {
		values = append(values, cmd.(*redis.StringCmd).Val())
	}
	return values
}

var readsOfManyKeys = map[string]func(ctx context.Context, client *slotmesh.Client, keys []string) ([]string, error){
	"MGET": func(ctx context.Context, client *slotmesh.Client, keys []string) (values []string, _ error) {
		all, err := client.MGet(ctx, keys...).Result()
		for _, value := range all {
			values = append(values, fmt.Sprint(value))
		}
		return values, err
	},
	"batch.MGet": func(ctx context.Context, client *slotmesh.Client, keys []string) (values []string, _ error) {
		all, err := batch.MGet(ctx, client, keys)
		for _, value := range all.All() {
			values = append(values, value.Data)
		}
		return values, err
	},
	"batch.Do": func(ctx context.Context, client *slotmesh.Client, keys []string) ([]string, error) {
		var cmds []redis.Cmder
		for _, key := range keys {
			cmds = append(cmds, redis.NewStringCmd(ctx, "get", key))
		}
		_, err := batch.Do(ctx, client, cmds)
		return valuesOf(cmds), err
	},
	"pipeline": func(ctx context.Context, client *slotmesh.Client, keys []string) ([]string, error) {
		p := client.Pipeline()
		for _, key := range keys {
			p.Get(ctx, key)
		}
		cmds, err := p.Exec(ctx)
		return valuesOf(cmds), err
	},
	"MGET in a pipeline": func(ctx context.Context, client *slotmesh.Client, keys []string) (values []string, _ error) {
		p := client.Pipeline()
		all := p.MGet(ctx, keys...)
		p.Exists(ctx, keys[0])
		_, err := p.Exec(ctx)
		for _, value := range all.Val() {
			values = append(values, fmt.Sprint(value))
		}
		return values, err
	},
}

func TestEachNodesShareOfAReadIsHedged(t *testing.T) {
	for option, change := range map[string]func(*slotmesh.Options){
		"shared":   func(*slotmesh.Options) {},
		"unshared": harness.Unshared,
		"cache":    func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{MaxAge: time.Millisecond} },
	} {
		for name, read := range readsOfManyKeys {
			t.Run(option+"/"+name, func(t *testing.T) {
				hedgedShards(t, 0.5, func(c *cluster) {
					keys, masters := c.scatter(30, 0), c.Masters()
					call := func() {
						values, err := read(c.T.Context(), c.Client, keys)
						require.NoError(c.T, err)
						require.Equal(c.T, keys, values)
					}
					took, hedged := c.whileStalled(call, masters...)
					require.Less(c.T, took, nodeStall/2, "the hedges open their connections")
					require.GreaterOrEqual(c.T, int(hedged), len(keys))
					for _, addr := range masters {
						took, hedged = c.whileStalled(call, addr)
						require.LessOrEqual(c.T, took, 5*usual)
						require.Less(c.T, int(hedged), len(keys)/2, "only the share of the slow node")
					}
					stats := c.Client.Stats()
					require.Equal(c.T, stats.Hedged, stats.HedgesWon)
					for _, n := range stats.Nodes {
						require.Zero(c.T, n.InFlight, n.Addr)
					}
				}, change)
			})
		}
	}
}

// The latencies vary, as on a real network. If the client hedged the reads that are only a little slower than usual, it would have no
// budget left when a node stalls.
func TestHeavy_HedgeCutsTheTailOfMGetDespiteJitter(t *testing.T) {
	integration.Require(t) // slow
	hedgedShards(t, 0.05, func(c *cluster) {
		const warm, calls = 3000, 3000
		keys, random := c.scatter(12, 0), rand.New(rand.NewPCG(1, 2))
		took := make([]time.Duration, warm+calls)
		var before routing.Stats
		for i := range took {
			for at, addr := range c.Masters() {
				latency := time.Duration(float64(time.Millisecond) * math.Exp(random.NormFloat64()/4))
				if i >= warm && i%200 < 10 && i/200%3 == at {
					latency = nodeStall - time.Duration(i%200)*5*time.Millisecond
				}
				require.NoError(c.T, c.Faults.Latency(addr, latency))
			}
			if i == warm {
				before = c.Client.Stats()
			}
			c.Callers.Go(func() {
				begun := time.Now()
				assert.NoError(c.T, c.Client.MGet(c.T.Context(), keys...).Err())
				took[i] = time.Since(begun)
			})
			time.Sleep(5 * time.Millisecond)
		}
		c.Callers.Wait()
		after, p99 := c.Client.Stats(), slices.Sorted(slices.Values(took[warm:]))[calls*99/100]
		c.T.Logf("p99 %v, %d of %d requests hedged, %d won", p99, after.Hedged-before.Hedged, after.Commands-before.Commands, after.HedgesWon-before.HedgesWon)
		require.Less(c.T, p99, nodeStall/5)
	})
}

func TestHedgedMissesAreTrackedByTheWinner(t *testing.T) {
	hedgedShards(t, 1, func(c *cluster) {
		keys, ctx := c.scatter(30, 0), slotmesh.WithReadFrom(c.T.Context(), routing.PreferReplica)
		writer, version := c.connect(), 0
		read := func() {
			for _, value := range c.Client.MGet(ctx, keys...).Val() {
				require.Equal(c.T, strconv.Itoa(version), value)
			}
		}
		call := func() {
			version++
			for _, key := range keys {
				require.NoError(c.T, writer.Set(ctx, key, version, 0).Err())
			}
			time.Sleep(time.Second)
			read()
		}
		_, hedged := c.whileStalled(call, c.replicas(1)...)
		require.Positive(c.T, hedged)
		before := c.Client.Stats().Cache.Hits
		read()
		require.EqualValues(c.T, len(keys), c.Client.Stats().Cache.Hits-before)
		call()
	}, func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} })
}

func TestHedgeCountsEachRequestOfAShare(t *testing.T) {
	const share = 0.05
	hedgedShards(t, share, func(c *cluster) {
		keys := c.scatter(90, 0)
		call := func() { require.NoError(c.T, c.Client.MGet(c.T.Context(), keys...).Err()) }
		c.forget()
		c.whileStalled(call)
		require.NoError(c.T, c.Faults.Latency(c.Masters()[0], nodeStall))
		for range 20 {
			call()
		}
		copies := 0
		for i := range c.Masters() {
			copies += total(c.requestsOf(c.replicas(i), "get")) + total(c.requestsOf(c.replicas(i), "mget"))
		}
		require.Positive(c.T, copies)
		require.EqualValues(c.T, copies, c.Client.Stats().Hedged)
		require.LessOrEqual(c.T, float64(copies), 10+share*46*90)
	})
}

// The node needs some time for each key. The small reads must not make the large ones look late, nor the other way round.
func TestLargeReadIsNotLateBecauseItIsLarge(t *testing.T) {
	hedgedShards(t, 1, func(c *cluster) {
		ctx, keys := c.T.Context(), make([]string, 500)
		for i := range keys {
			keys[i] = harness.KeyOn(0, strconv.Itoa(i))
		}
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "mget"}, Count: -1, Delay: nodeStall})
		for range 30 {
			c.reads(ctx, 0, 5)
			require.NoError(c.T, c.Client.MGet(ctx, keys...).Err())
		}
		require.Zero(c.T, c.Client.Stats().Hedged)
		_, hedged := c.whileStalled(func() { c.reads(ctx, 0, 1) }, c.Masters()[0])
		require.EqualValues(c.T, 1, hedged)
	})
}

func TestShareWithAWriteOrACostlyReadIsNotHedged(t *testing.T) {
	key, other := harness.KeyOn(0, "0"), harness.KeyOn(0, "set")
	for name, first := range map[string][]any{
		"write":       {"set", key, key},
		"other write": {"sadd", other, "member"},
		"script":      {"eval_ro", "return 1", 1, other},
		"costly":      {"sinter", other, other},
	} {
		t.Run(name, func(t *testing.T) {
			hedgedShards(t, 1, func(c *cluster) {
				ctx := c.T.Context()
				_, hedged := c.whileStalled(func() {
					require.NoError(c.T, c.Client.Do(ctx, first...).Err())
					p := c.Client.Pipeline()
					p.Do(ctx, first...)
					p.Get(ctx, key)
					_, err := p.Exec(ctx)
					require.NoError(c.T, err)
				}, c.Masters()[0])
				require.Zero(c.T, hedged)
			})
		})
	}
}

// Both nodes send replies, but only one copy of each is in the result.
func TestHedgedRepliesCountOnceTowardsTheLimit(t *testing.T) {
	const n, size = 30, 1000
	for _, name := range []string{"MGET", "MGET in a pipeline"} {
		t.Run(name, func(t *testing.T) {
			hedgedShards(t, 1, func(c *cluster) {
				ctx, keys := c.T.Context(), c.scatter(n, size)
				var err error
				call := func() { _, err = readsOfManyKeys[name](ctx, c.Client, keys) }
				c.whileStalled(call, c.Masters()...)
				for _, after := range []time.Duration{5, 6, 7, 8} { // around the time at which the copies are answered
					for _, addr := range c.Masters() {
						require.NoError(c.T, c.Faults.Latency(addr, after*time.Millisecond))
					}
					call()
					require.NoError(c.T, err)
					time.Sleep(time.Second)
				}
				c.SetLatency(usual)

				// The master sends most of its share before it stalls.
				before := c.Client.Stats().HedgesWon
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Key: keys[n-1]}, Delay: nodeStall})
				call()
				require.NoError(c.T, err)
				require.Greater(c.T, c.Client.Stats().HedgesWon, before)

				c.scatter(n, size*5/4)
				_, hedged := c.whileStalled(call, c.Masters()...)
				require.Positive(c.T, hedged)
				require.ErrorIs(c.T, err, slotmesh.ErrReplyTooLarge)
			}, func(o *slotmesh.Options) { o.Limits.ReplyBytes = n * size * 11 / 10 })
		})
	}
}

func TestContextEndsAHedgedMGet(t *testing.T) {
	hedgedShards(t, 1, func(c *cluster) {
		keys := c.scatter(30, 0)
		c.whileStalled(func() { c.Client.MGet(c.T.Context(), keys...) }, c.Masters()...)
		for _, deadline := range []time.Duration{usual / 2, 10 * usual} {
			c.SetLatency(nodeStall)
			begun := time.Now()
			require.ErrorIs(c.T, c.Client.MGet(c.Within(deadline), keys...).Err(), context.DeadlineExceeded)
			require.Equal(c.T, deadline, time.Since(begun))
			time.Sleep(time.Second)
		}
		c.SetLatency(usual)
		require.NoError(c.T, c.Client.MGet(c.T.Context(), keys...).Err())
	})
}

// The nodes were first compared by single commands, which then no longer come.
func TestReadNearestLeavesANodeThatIsSlowerThanTheDeadline(t *testing.T) {
	for name, change := range map[string]func(*slotmesh.Options){"shared": func(*slotmesh.Options) {}, "unshared": harness.Unshared} {
		t.Run(name, func(t *testing.T) {
			embedded(t, harness.Config{Masters: 1, Replicas: 1}, func(c *cluster) {
				keys := c.scatter(10, 0)
				failures := func(n int) (failed int) {
					for range n {
						if c.Client.MGet(c.Within(nodeStall), keys...).Err() != nil {
							failed++
						}
						time.Sleep(10 * time.Millisecond)
					}
					return failed
				}
				c.setLatencies(usual/2, usual)
				c.reads(c.T.Context(), 0, 400)
				require.Zero(c.T, failures(300))
				c.setLatencies(2*nodeStall, usual)
				require.Less(c.T, failures(500), 50)
			}, readingFrom(routing.ReadNearest), change)
		})
	}
}
