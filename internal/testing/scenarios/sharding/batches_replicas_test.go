//go:build integration

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// replicated has replicas that get the writes as a stream, so a paused one does not confirm them.
var replicated = harness.Config{Replicas: 1, Elect: true}

const replicaTimeout = 200 * time.Millisecond

var oneReplica = batch.WithReplicas(1, replicaTimeout)

func pairsFor(keys []string) (pairs []batch.Pair) {
	for _, key := range keys {
		pairs = append(pairs, batch.Pair{Key: key, Value: "1"})
	}
	return pairs
}

func itemsFor[V any](keys []string, value V) (items []batch.Item[V]) {
	for _, key := range keys {
		items = append(items, batch.Item[V]{Key: key, Value: value, TTL: time.Hour})
	}
	return items
}

// A replicatedWrite returns the error of each key.
type replicatedWrite func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error

func errorsOfKeys(r *batch.Results, _ error) (errs []error) {
	for i := range r.Len() {
		errs = append(errs, r.Err(i))
	}
	return errs
}

var replicatedWrites = map[string]replicatedWrite{
	"MSet": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error {
		return errorsOfKeys(batch.MSet(ctx, client, pairsFor(keys), opts...))
	},
	"MSetEx": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error {
		return errorsOfKeys(batch.MSetEx(ctx, client, pairsFor(keys), time.Hour, opts...))
	},
	"MSetAs": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error {
		return errorsOfKeys(batch.MSetAs(ctx, client, batch.StringCodec{}, itemsFor(keys, "1"), opts...))
	},
	"MSetSeq": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) (errs []error) {
		for _, err := range batch.MSetSeq(ctx, client, slices.Values(pairsFor(keys)), opts...) {
			errs = append(errs, err)
		}
		return errs
	},
	"HSetAs": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error {
		type row struct {
			N int `redis:"n"`
		}
		return errorsOfKeys(batch.HSetAs(ctx, client, itemsFor(keys, row{1}), opts...))
	},
	"Del": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error {
		_, _ = batch.MSet(ctx, client, pairsFor(keys))
		return errorsOfKeys(batch.Del(ctx, client, keys, opts...))
	},
	"Do": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error {
		var cmds []redis.Cmder
		for i, key := range keys {
			cmds = append(cmds, redis.NewCmd(ctx, [][]any{{"getset", key, 1}, {"eval", "return redis.call('incr', KEYS[1])", 1, key}}[i%2]...))
		}
		return errorsOfKeys(batch.Do(ctx, client, cmds, opts...))
	},
	"Transactions": func(ctx context.Context, client *slotmesh.Client, keys []string, opts ...batch.Option) []error {
		return errorsOfKeys(batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) {
			tx.Get(ctx, keys[i])
			tx.Incr(ctx, keys[i])
		}, opts...))
	},
}

type passingHook struct{}

func (passingHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (passingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (passingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return next(ctx, cmds) }
}

func requireNotReplicated(t *testing.T, err error, about ...any) {
	t.Helper()
	require.ErrorIs(t, err, batch.ErrNotReplicated, about...)
	require.Equal(t, slotmesh.Done, slotmesh.OutcomeOf(err), about...)
	require.False(t, slotmesh.SafeToRetry(err), about...)
}

func TestOnlyTheKeysOfAShardWithoutItsReplicaAreNotReplicated(t *testing.T) {
	replicated.Embedded(t, func(c *harness.Cluster) {
		hooked, turn := c.Connect(), 0
		hooked.AddHook(passingHook{})
		require.NoError(t, c.Kill(c.Faults.Replicas(c.Masters()[0])[0]))
		for name, write := range replicatedWrites {
			for _, client := range []*slotmesh.Client{c.Client, hooked} {
				for _, shards := range [][]int{{0}, {1}, {0, 0}, {1, 1}, {0, 1, 2, 0, 1, 2}} {
					for _, strategy := range []batch.Strategy{batch.Auto, batch.Serial} {
						var keys []string
						for _, shard := range shards {
							turn++
							keys = append(keys, harness.KeyOn(shard, fmt.Sprint(turn)))
						}
						errs := write(c.Within(time.Minute), client, keys, oneReplica, batch.WithStrategy(strategy))
						about := fmt.Sprint(name, shards, strategy, client == hooked)
						require.Len(t, errs, len(keys), about)
						for i, err := range errs {
							if shards[i] == 0 {
								requireNotReplicated(t, err, about)
								require.ErrorContains(t, err, "0 of 1")
							} else {
								require.NoError(t, err, about)
							}
						}
					}
				}
			}
		}
	})
}

func TestWritesAtAPlainServerWaitForReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
		client := slotmesh.NewClient(&redis.Options{Addr: server.Addr(), Dialer: server.Dialer})
		defer client.Close()
		for name, write := range replicatedWrites {
			errs := write(t.Context(), client, []string{name + "a", name + "b"}, oneReplica)
			require.Len(t, errs, 2)
			for _, err := range errs {
				requireNotReplicated(t, err, name)
			}
		}
	})
}

func TestUnconfirmedCommandKeepsItsValueAndNeverRunsAgain(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, key := slotmesh.Idempotent(c.Context()), harness.KeyOn(0, "n")
		incr, get, push := redis.NewIntCmd(ctx, "incr", key), redis.NewStringCmd(ctx, "get", key), redis.NewIntCmd(ctx, "lpush", key, 1)
		r, err := batch.Do(ctx, c.Client, []redis.Cmder{incr, get, push}, batch.WithReplicas(1, time.Microsecond))
		require.ErrorIs(c.T, err, batch.ErrNotReplicated)
		requireNotReplicated(c.T, incr.Err())
		require.EqualValues(c.T, 1, incr.Val())
		require.NoError(c.T, get.Err())
		require.True(c.T, redis.HasErrorPrefix(r.Err(2), "WRONGTYPE"))

		require.ErrorIs(c.T, r.Retry(ctx, c.Client), batch.ErrNotReplicated)
		require.Equal(c.T, "1", c.Value(key))
	})
}

func TestWaitForReplicasTakesOneRoundTripAndHoldsUpNobody(t *testing.T) {
	replicated.Embedded(t, func(c *harness.Cluster) {
		const trip = 10 * time.Millisecond
		keys := []string{harness.KeyOn(0, "a"), harness.KeyOn(1, "b"), harness.KeyOn(2, "c")}
		set := func(ctx context.Context, opts ...batch.Option) (took time.Duration, _ []error) {
			began := time.Now()
			errs := errorsOfKeys(batch.MSet(ctx, c.Client, pairsFor(keys), opts...))
			return time.Since(began), errs
		}
		set(c.Context())
		set(c.Context(), oneReplica)
		for _, master := range c.Masters() {
			require.NoError(t, c.Faults.Latency(master, trip))
		}
		took, errs := set(c.Context(), oneReplica)
		require.NoError(t, errors.Join(errs...))
		require.LessOrEqual(t, took, 2*trip, "one for the client, and one for the replica")

		defer c.PauseNodes(c.Faults.Replicas(c.Masters()[0])...)()
		c.Callers.Go(func() {
			time.Sleep(time.Second)
			took, errs := set(c.Context())
			assert.NoError(t, errors.Join(errs...))
			assert.Equal(t, trip, took)
		})
		took, errs = set(c.Within(12*time.Second), batch.WithReplicas(1, 0))
		require.Equal(t, 12*time.Second, took, "longer than ReadTimeout")
		requireNotReplicated(t, errs[0])
		require.ErrorIs(t, errs[0], context.DeadlineExceeded)
		require.NoError(t, errors.Join(errs[1:]...))
	})
}

func TestRedirectedKeyIsConfirmedWhereItHasRun(t *testing.T) {
	for _, redirection := range []string{"MOVED", "ASK"} {
		for _, deadReplicaAt := range []string{"source", "target"} {
			t.Run(redirection+"/"+deadReplicaAt, func(t *testing.T) {
				replicated.Embedded(t, func(c *harness.Cluster) {
					slot := c.NewSlot()
					from, to, _ := c.OwnerAndOthers(slot)
					if redirection == "ASK" {
						_, to = c.OpenSlot(slot, 0)
					} else {
						c.MoveSlot(slot, to)
					}
					require.NoError(t, c.Kill(c.Faults.Replicas(map[string]string{"source": from, "target": to}[deadReplicaAt])[0]))
					r, _ := batch.MSet(c.Context(), c.Client, pairsFor([]string{harness.KeyIn(slot, "a")}), oneReplica)
					if deadReplicaAt == "source" {
						require.NoError(t, r.Err(0))
					} else {
						requireNotReplicated(t, r.Err(0))
						require.ErrorContains(t, r.Err(0), to)
					}
				})
			})
		}
	}
}

func TestKeyIsNotReplicatedIfItsMasterDiesDuringTheWait(t *testing.T) {
	replicated.Embedded(t, func(c *harness.Cluster) {
		master := c.Masters()[0]
		defer c.PauseNodes(c.Faults.Replicas(master)...)()
		time.AfterFunc(time.Second, func() { assert.NoError(t, c.Kill(master)) })
		r, _ := batch.MSet(slotmesh.Idempotent(c.Context()), c.Client, pairsFor([]string{harness.KeyOn(0, "a")}), batch.WithReplicas(1, time.Minute))
		requireNotReplicated(t, r.Err(0))
	})
}

func TestWithReplicasNamesWhatIsWrong(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, keys := c.Context(), []string{"a", "b"}
		refusal := func(_ any, err error) error { return err }
		var ofStream error
		for _, v := range batch.MGetSeq(ctx, c.Client, slices.Values(keys), oneReplica) {
			ofStream = v.Err
		}
		for _, err := range []error{
			refusal(batch.MGet(ctx, c.Client, keys, oneReplica)),
			refusal(batch.MGetAs(ctx, c.Client, batch.StringCodec{}, keys, oneReplica)),
			refusal(batch.Exists(ctx, c.Client, keys, oneReplica)),
			refusal(batch.Touch(ctx, c.Client, keys, oneReplica)),
			refusal(batch.JSONMGet(ctx, c.Client, keys, "$", oneReplica)),
			refusal(batch.HMGetAs[struct {
				N int `redis:"n"`
			}](ctx, c.Client, keys, oneReplica)),
			ofStream,
		} {
			require.ErrorContains(t, err, "WithReplicas is for writes")
		}
		require.ErrorContains(t, refusal(batch.Del(ctx, c.Client, keys, batch.WithReplicas(-1, time.Second))), "negative")
		require.ErrorContains(t, refusal(batch.Del(ctx, c.Client, keys, batch.WithReplicas(1, -time.Second))), "negative")
		require.NoError(t, refusal(batch.Del(ctx, c.Client, keys, batch.WithReplicas(0, time.Second))))

		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "default", "-wait")
		}
		r, _ := batch.MSet(ctx, c.Client, pairsFor(keys), oneReplica)
		requireNotReplicated(t, r.Err(0))
		require.ErrorContains(t, r.Err(0), "WAIT has failed: NOPERM")
	})
}

func TestHeavy_KilledMastersLoseNoConfirmedKey(t *testing.T) {
	for name, opts := range map[string][]batch.Option{"confirmed": {batch.WithReplicas(1, 50*time.Millisecond)}, "control": nil} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Replicas: 1}.OwnReal(t, func(c *harness.Cluster) {
				acknowledged := writeThroughFailovers(c, opts)
				values, err := batch.MGet(c.Context(), c.Client, acknowledged)
				require.NoError(t, err)
				lost := len(acknowledged) - len(values.Map())
				t.Logf("%d of %d acknowledged keys are lost", lost, len(acknowledged))
				require.NotEmpty(t, acknowledged)
				require.Equal(t, opts == nil, lost > 0)
			})
		})
	}
}

// writeThroughFailovers writes 100,000 keys while each master is killed. The replica of the first one has lost its link before.
func writeThroughFailovers(c *harness.Cluster, opts []batch.Option) (acknowledged []string) {
	const writers, calls, keysPerCall, callsPerStep = 8, 1000, 100, 125
	var mu sync.Mutex
	var writing sync.WaitGroup
	var ended atomic.Int64
	due := make(chan int, calls)
	for range writers {
		writing.Go(func() {
			for call := range due {
				keys := make([]string, keysPerCall)
				for i := range keys {
					keys[i] = fmt.Sprint("order:", call, ":", i)
				}
				errs := errorsOfKeys(batch.MSet(c.Context(), c.Client, pairsFor(keys), opts...))
				mu.Lock()
				for i, err := range errs {
					if err == nil {
						acknowledged = append(acknowledged, keys[i])
					}
				}
				mu.Unlock()
				ended.Add(1)
			}
		})
	}
	next := 0
	release := func(n int) {
		for range n {
			due <- next
			next++
		}
	}
	finish := sync.OnceFunc(func() {
		close(due)
		writing.Wait()
	})
	defer finish()
	for i, master := range c.Masters() {
		replica, resume := c.Addrs()[len(c.Masters())+i], func() {}
		release(callsPerStep)
		c.Eventually("the earlier calls have ended", func() bool { return ended.Load() == int64(next) })
		if i == 0 {
			resume = c.PauseNodes(replica)
			c.MustDo(master, "client", "kill", "type", "replica")
		}
		release(callsPerStep)
		for ended.Load() < int64(next-callsPerStep+2*writers) {
			time.Sleep(100 * time.Microsecond) // the usual poll would miss the calls that are running
		}
		require.NoError(c.T, c.Kill(master))
		resume()
		c.MustDo(replica, "cluster", "failover", "takeover")
		require.NoError(c.T, c.WaitReady())
	}
	release(calls - next)
	finish()
	return acknowledged
}

func TestWaitAtTheEndOfAPipelineCountsAtAllItsShards(t *testing.T) {
	replicated.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		count := func(queue func(p redis.Pipeliner)) (any, error) {
			pipe := c.Client.Pipeline()
			queue(pipe)
			wait := pipe.Do(ctx, "wait", 1, replicaTimeout.Milliseconds())
			_, _ = pipe.Exec(ctx)
			return wait.Result()
		}
		requireCount := func(want int64, queue func(p redis.Pipeliner)) {
			t.Helper()
			got, err := count(queue)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		a, b, d := harness.KeyOn(0, "a"), harness.KeyOn(1, "b"), harness.KeyOn(2, "d")
		require.NoError(t, c.Kill(c.Faults.Replicas(c.Masters()[0])[0]))
		requireCount(1, func(p redis.Pipeliner) { p.Incr(ctx, b); p.Incr(ctx, d) })
		requireCount(0, func(p redis.Pipeliner) { p.Incr(ctx, b); p.Incr(ctx, a); p.Incr(ctx, d) })
		requireCount(1, func(p redis.Pipeliner) { p.MSet(ctx, b, 1, d, 1); p.Exists(ctx, b, d) })
		requireCount(0, func(p redis.Pipeliner) { p.Del(ctx, a, b, d) })
		requireCount(0, func(p redis.Pipeliner) { p.BLPop(ctx, 2*time.Second, b); p.Incr(ctx, a) })

		pipe := c.Client.Pipeline()
		setA, setB := pipe.Set(ctx, a, 1, 0), pipe.Set(ctx, b, 1, 0)
		pipe.Do(ctx, "wait", 1, replicaTimeout.Milliseconds())
		after := pipe.Get(ctx, a)
		_, failure := pipe.Exec(ctx)
		require.NoError(t, failure)
		require.Equal(t, []string{"OK", "OK", "1"}, []string{setA.Val(), setB.Val(), after.Val()})

		c.MoveSlot(hashtag.Slot(d), c.Masters()[0])
		requireCount(0, func(p redis.Pipeliner) { p.Incr(ctx, b); p.Incr(ctx, d) })

		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: c.Masters()[0], Command: "incr"}, Kind: clustertest.ResetReply})
		_, err := count(func(p redis.Pipeliner) { p.Incr(ctx, b); p.Incr(ctx, a) })
		require.Equal(t, slotmesh.Unknown, slotmesh.OutcomeOf(err), "one of the writes may have run without a count")

		_, err = count(func(p redis.Pipeliner) { p.Incr(ctx, b); p.Scan(ctx, 0, "", 1) })
		require.ErrorIs(t, err, slotmesh.ErrUnsupported)
	})
}

func TestWaitOfAPipelineHasTheGraceOfAWrite(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, pipe := c.Within(50*time.Millisecond), c.Client.Pipeline()
		pipe.Incr(ctx, harness.KeyOn(0, "a"))
		pipe.Incr(ctx, harness.KeyOn(1, "b"))
		wait := pipe.Do(ctx, "wait", 1, 80)
		_, err := pipe.Exec(ctx)
		require.NoError(t, err)
		require.EqualValues(t, 0, wait.Val())
	})
}
