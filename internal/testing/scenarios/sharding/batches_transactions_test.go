//go:build integration

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// pipelineHook is a hook that sees only pipelines.
type pipelineHook func(next redis.ProcessPipelineHook) redis.ProcessPipelineHook

func (pipelineHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (pipelineHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (h pipelineHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return h(next)
}

// withAndWithoutHook returns two clients, because a batch takes another way through hooks.
func withAndWithoutHook(c *harness.Cluster, change ...func(*slotmesh.Options)) []*slotmesh.Client {
	hooked := c.Connect(change...)
	hooked.AddHook(pipelineHook(func(next redis.ProcessPipelineHook) redis.ProcessPipelineHook { return next }))
	return []*slotmesh.Client{c.Connect(change...), hooked}
}

func numberedKeys(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

func TestTransactionsRunInOrderAndHoldTheirReplies(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		for n, client := range withAndWithoutHook(c) {
			for _, strategy := range []batch.Strategy{batch.Auto, batch.Serial, batch.Pipelined} {
				ctx, keys := c.Context(), slices.Repeat(numberedKeys(fmt.Sprint(n, strategy), 20), 3)
				counts, gets := make([]*redis.IntCmd, len(keys)), make([]*redis.StringCmd, len(keys))
				var last batch.Progress
				done, err := batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) {
					if keys[i] != keys[0] { // the others are empty
						counts[i], gets[i] = tx.Incr(ctx, keys[i]), tx.Get(ctx, "{"+keys[i]+"}missing")
					}
				}, batch.WithStrategy(strategy), batch.WithLimits(batch.Limits{Keys: 7}), batch.WithProgress(func(p batch.Progress) { last = p }))
				require.NoError(c.T, err)
				require.EqualValues(c.T, len(keys), done.Count())
				require.Equal(c.T, batch.Progress{Done: len(keys), Total: len(keys)}, last)
				for i := range keys {
					if counts[i] != nil {
						require.EqualValues(c.T, 1+i/20, counts[i].Val())
						require.Equal(c.T, redis.Nil, gets[i].Err())
					}
				}
			}
		}
	})
}

func TestTransactionsTakeOneRoundTrip(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for _, client := range withAndWithoutHook(c) {
			ctx, keys := c.Context(), numberedKeys("k", 100)
			run := func() time.Duration {
				begun := time.Now()
				_, err := batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) { tx.Incr(ctx, keys[i]) })
				require.NoError(c.T, err)
				return time.Since(begun)
			}
			c.SetLatency(10 * time.Millisecond)
			run()
			require.Less(c.T, run(), 20*time.Millisecond)
		}
	})
}

func TestEachTransactionHasItsOwnOutcome(t *testing.T) {
	known := redis.NewScript(`return redis.call('incrby', KEYS[1], 10)`)
	harness.Run(t, func(c *harness.Cluster) {
		for n, client := range withAndWithoutHook(c) {
			ctx, keys := c.Context(), numberedKeys(harness.KeyOn(0, fmt.Sprint(n, ":")), 6)
			var run *redis.Cmd
			done, err := batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) {
				tx.Incr(ctx, keys[i])
				switch i {
				case 1:
					tx.LPush(ctx, keys[i], "wrong type")
					tx.Incr(ctx, keys[i])
				case 2:
					tx.Do(ctx, "incr", keys[i], "too many arguments")
				case 3:
					tx.Eval(ctx, "return 1", nil)
					tx.EvalSha(ctx, redis.NewScript("return 'unknown'").Hash(), keys[i:i+1])
				case 4:
					run = known.Run(ctx, tx, keys[i:i+1])
				case 5:
					tx.Eval(ctx, "return redis.call('incr', KEYS[1])", keys[i:i+1])
					tx.EvalSha(ctx, redis.NewScript("return redis.call('incr', KEYS[1])").Hash(), keys[i:i+1])
					tx.Eval(ctx, "return redis.call('incr', KEYS[1])", keys[i:i+1])
				}
			})
			require.ErrorContains(c.T, err, "transactions: 3 of 6 keys failed")
			require.ErrorContains(c.T, done.Err(1), "WRONGTYPE")
			require.ErrorContains(c.T, done.Err(2), "wrong number of arguments")
			require.ErrorIs(c.T, done.Err(3), redis.ErrNoScript)
			for i, want := range []slotmesh.Outcome{slotmesh.Done, slotmesh.Done, slotmesh.NotExecuted, slotmesh.NotExecuted, slotmesh.Done, slotmesh.Done} {
				require.Equal(c.T, []any{want, want}, []any{done.Outcome(i), slotmesh.OutcomeOf(done.Err(i))}, i)
			}
			require.EqualValues(c.T, 11, run.Val())
			require.Error(c.T, done.Retry(ctx, client))
			require.Equal(c.T, []any{"1", "2", nil, nil, "11", "4"}, client.MGet(ctx, keys...).Val())
		}
	})
}

func TestBadTransactionSendsNothing(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, keys := c.Context(), []string{"a", "b"}
		for _, bad := range []struct {
			cause error
			queue func(redis.Pipeliner)
		}{
			{slotmesh.ErrCrossSlot, func(tx redis.Pipeliner) { tx.Incr(ctx, "a") }},
			{slotmesh.ErrCrossSlot, func(tx redis.Pipeliner) { tx.Incr(ctx, "b"); tx.Incr(ctx, "c") }},
			{slotmesh.ErrUnsupported, func(tx redis.Pipeliner) { tx.Do(ctx, "exec") }},
			{routing.ErrArguments, func(tx redis.Pipeliner) {
				_, err := tx.Pipeline().Exec(ctx)
				require.ErrorContains(c.T, err, "Exec")
			}},
		} {
			var first *redis.IntCmd
			done, err := batch.Transactions(ctx, c.Client, keys, func(i int, tx redis.Pipeliner) {
				if i == 0 {
					first = tx.Incr(ctx, "a")
				} else {
					bad.queue(tx)
				}
			})
			require.Nil(c.T, done)
			harness.RequireOutcome(c.T, err, bad.cause, slotmesh.NotExecuted)
			require.ErrorContains(c.T, err, "transaction 1")
			require.Equal(c.T, err, first.Err())
		}
		require.Zero(c.T, c.Client.DBSize(ctx).Val())
	})
}

func TestLostTransactionsRunAgainOnlyIfIdempotent(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for n, client := range withAndWithoutHook(c) {
			for _, isIdempotent := range []bool{false, true} {
				ctx, keys := c.Context(), slices.Repeat(numberedKeys(harness.KeyOn(0, fmt.Sprint(n, isIdempotent)), 2), 2)
				if isIdempotent {
					ctx = slotmesh.Idempotent(ctx)
				}
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "exec"}, Kind: clustertest.ResetReply})
				done, err := batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) {
					tx.Set(ctx, keys[i], i, 0)
					tx.Incr(ctx, fmt.Sprint(keys[i], ":runs:", i))
				})
				if !isIdempotent {
					require.Equal(c.T, slotmesh.Unknown, done.Outcome(0))
					require.Error(c.T, done.Retry(ctx, client))
					require.Equal(c.T, "1", c.Value(keys[0]+":runs:0"))
					err = done.Retry(slotmesh.Idempotent(ctx), client)
				}
				require.NoError(c.T, err)
				require.Equal(c.T, []any{"2", "3"}, client.MGet(ctx, keys[:2]...).Val())
			}
		}
	})
}

func TestIdempotentPipelineRepeatsTheLostWritesOfAKeyInOrder(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := slotmesh.Idempotent(c.Context())
		for name, send := range map[string]func(redis.Pipeliner) error{
			"pipeline": func(p redis.Pipeliner) error { _, err := p.Exec(ctx); return err },
			"Do":       func(p redis.Pipeliner) error { _, err := batch.Do(ctx, c.Client, p.Cmds()); return err },
		} {
			keys, pipe := numberedKeys(name, 30), c.Client.Pipeline()
			for _, key := range keys {
				pipe.Set(ctx, key, "old", 0)
				pipe.Set(ctx, key, "new", 0)
				pipe.Expire(ctx, key, time.Hour)
			}
			fault := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Key: keys[3]}, Kind: clustertest.ResetReply})
			require.NoError(c.T, send(pipe))
			require.Equal(c.T, 1, fault.Hits())
			for _, key := range keys {
				require.Equal(c.T, "new", c.Value(key))
				require.Positive(c.T, c.Client.TTL(ctx, key).Val())
			}
		}
	})
}

func TestRetryOfATransactionAppliesAHookOnce(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, client, refuses := c.Context(), c.Connect(), true
		client.AddHook(pipelineHook(func(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
			return func(ctx context.Context, cmds []redis.Cmder) error {
				for _, cmd := range cmds {
					if args := cmd.Args(); len(args) > 1 {
						args[1] = fmt.Sprint("tenant:", args[1])
					}
				}
				if refuses {
					return errors.New("not now")
				}
				return next(ctx, cmds)
			}
		}))
		keys := []string{"a", "b"}
		done, err := batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) {
			tx.Incr(ctx, keys[i])
			tx.Incr(ctx, keys[i])
		})
		require.True(c.T, slotmesh.SafeToRetry(err), err)
		refuses = false
		require.NoError(c.T, done.Retry(ctx, client))
		require.Equal(c.T, []any{"2", "2"}, c.Client.MGet(ctx, "tenant:a", "tenant:b").Val())
	})
}

func TestErrorOfAHookDoesNotMakeALostTransactionRunTwice(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, client := c.Context(), c.Connect()
		client.AddHook(pipelineHook(func(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
			return func(ctx context.Context, cmds []redis.Cmder) error {
				err := next(ctx, cmds)
				for _, cmd := range cmds {
					if cmd.Err() != nil {
						cmd.SetErr(errors.New("the store has failed"))
					}
				}
				return err
			}
		}))
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "exec"}, Kind: clustertest.ResetReply})
		done, _ := batch.Transactions(ctx, client, []string{"k"}, func(_ int, tx redis.Pipeliner) { tx.Incr(ctx, "k") })
		require.Equal(c.T, slotmesh.Unknown, done.Outcome(0))
		require.Error(c.T, done.Retry(ctx, client))
		require.Equal(c.T, "1", c.Value("k"))
	})
}
