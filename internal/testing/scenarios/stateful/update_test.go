//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// updateCounter adds one to a counter with Update. It calls onRun in each attempt, between the read and the write.
func updateCounter(ctx context.Context, client *slotmesh.Client, key string, onRun func()) error {
	_, err := slotmesh.Update(ctx, client, batch.JSONCodec[int]{}, key, 0, func(n int, _ bool) (int, error) {
		onRun()
		return n + 1, nil
	})
	return err
}

func TestUpdateWritesOnlyWhatItsFunctionAsksFor(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx := c.T, c.Context()
		end := func(key string, result error) ([]int, error) {
			return slotmesh.Update(ctx, c.Client, batch.JSONCodec[[]int]{}, key, 0, func(old []int, _ bool) ([]int, error) {
				clear(old)
				return []int{2}, result
			})
		}
		require.NoError(t, c.Client.Set(ctx, "k", "[1]", 0).Err())
		for key, want := range map[string][]int{"k": {1}, "missing": nil} {
			got, err := end(key, fmt.Errorf("wrapped: %w", slotmesh.SkipWrite))
			require.NoError(t, err)
			require.Equal(t, want, got)

			for _, own := range []error{errors.New("own"), redis.Nil, redis.TxFailedErr} {
				got, err = end(key, own)
				require.Equal(t, own, err)
				require.Nil(t, got)
			}
			require.PanicsWithValue(t, "own", func() { _ = updateCounter(ctx, c.Client, "missing", func() { panic("own") }) })
		}
		_, err := end("missing", slotmesh.DeleteKey)
		require.NoError(t, err)
		require.Equal(t, "[1]", c.Value("k"))
		require.Zero(t, c.Client.Exists(ctx, "missing").Val())
		require.Empty(t, c.Requests("eval"))

		got, err := end("k", slotmesh.DeleteKey)
		require.NoError(t, err)
		require.Nil(t, got)
		require.Zero(t, c.Client.Exists(ctx, "k").Val())
		require.NoError(t, c.Client.Drain(ctx), "the panic has ended its call")
	})
}

func TestUpdateExplainsBadInput(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, codec := c.Context(), batch.JSONCodec[float64]{}
		require.NoError(c.T, c.Client.Set(ctx, "text", "a", 0).Err())
		nan := func(float64, bool) (float64, error) { return math.NaN(), nil }
		errOf := func(_ float64, err error) error { return err }
		var noContext context.Context
		for text, err := range map[string]error{
			"nil context":       errOf(slotmesh.Update(noContext, c.Client, codec, "k", 0, nan)),
			"nil client":        errOf(slotmesh.Update(ctx, nil, codec, "k", 0, nan)),
			"nil codec":         errOf(slotmesh.Update(ctx, c.Client, nil, "k", 0, nan)),
			"nil codec: want":   errOf(slotmesh.Update(ctx, c.Client, (*batch.JSONCodec[float64])(nil), "k", 0, nan)),
			"nil function":      errOf(slotmesh.Update(ctx, c.Client, codec, "k", 0, nil)),
			"time to live 60ns": errOf(slotmesh.Update(ctx, c.Client, codec, "k", 60, nan)),
			"time to live -1ns": errOf(slotmesh.Update(ctx, c.Client, codec, "k", redis.KeepTTL, nan)),
			"decode value:":     errOf(slotmesh.Update(ctx, c.Client, codec, "text", 0, nan)),
			"encode value:":     errOf(slotmesh.Update(ctx, c.Client, codec, "k", 0, nan)),
		} {
			require.ErrorContains(c.T, err, text)
			require.Equal(c.T, slotmesh.NotExecuted, slotmesh.OutcomeOf(err), text)
		}
		require.Zero(c.T, c.Client.Exists(ctx, "k").Val())
	})
}

func TestUpdateSeesNoConflictInAValueThatChangedBack(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, runs := c.Context(), 0
		require.NoError(c.T, c.Client.Set(ctx, "n", 1, 0).Err())
		require.NoError(c.T, updateCounter(ctx, c.Client, "n", func() {
			runs++
			require.NoError(c.T, errors.Join(c.Client.Incr(ctx, "n").Err(), c.Client.Decr(ctx, "n").Err()))
		}))
		require.Equal(c.T, 1, runs)
	})
}

func TestUpdateTriesAgainUntilItsContextEnds(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		runs := 0
		err := updateCounter(ctx, c.Client, "n", func() {
			require.NoError(c.T, updateCounter(ctx, c.Client, "n", func() {})) // also shows that a nested call is no deadlock
			if runs++; runs == 20 {
				cancel()
			}
		})
		harness.RequireOutcome(c.T, err, context.Canceled, slotmesh.NotExecuted)
		require.Equal(c.T, "20", c.Value("n"))
	})
}

func TestUpdateIsNeverRepeatedAfterALostReply(t *testing.T) {
	for _, kind := range []clustertest.FaultKind{clustertest.ResetReply, clustertest.DropReply, clustertest.Garbage} {
		harness.Embedded(t, func(c *harness.Cluster) {
			for i, write := range []string{"set", "eval", "evalsha"} { // of a new key, and of an existing one, before and after the node has the script
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: write}, Kind: kind})
				harness.RequireUnknown(c.T, updateCounter(slotmesh.Idempotent(c.Context()), c.Client, "n", func() {}))
				require.Equal(c.T, strconv.Itoa(i+1), c.Value("n"))
			}
		})
	}
}

func TestUpdateWhoseReadIsLostIsNotExecuted(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "get"}, Kind: clustertest.DropReply, Count: -1})
		err := updateCounter(c.Within(time.Second), c.Client, "n", func() { c.T.Error("the function has run") })
		harness.RequireOutcome(c.T, err, context.DeadlineExceeded, slotmesh.NotExecuted)
		require.True(c.T, slotmesh.SafeToRetry(err))
	})
}

// storeLargeValue gives the key "k" a value that Update compares by its hash.
func storeLargeValue(c *harness.Cluster) string {
	large := strings.Repeat("v", 128<<10)
	require.NoError(c.T, c.Client.Set(c.Context(), "k", large, 0).Err())
	return large
}

// appendX appends an x to the value of "k", and returns how often its function has run.
func appendX(ctx context.Context, client *slotmesh.Client) (runs int, err error) {
	_, err = slotmesh.Update(ctx, client, batch.StringCodec{}, "k", 0, func(old string, _ bool) (string, error) { runs++; return old + "x", nil })
	return runs, err
}

// requireLargeValue compares the whole value of "k", without printing it.
func requireLargeValue(c *harness.Cluster, want string) {
	c.T.Helper()
	got := c.Value("k")
	require.True(c.T, got == want, "got %d bytes that end with %q, want %d", len(got), got[max(0, len(got)-5):], len(want))
}

func TestUpdateOfALargeValueIsAppliedOnceWhicheverReplyIsLost(t *testing.T) {
	for lost, want := range map[string]slotmesh.Outcome{"get": slotmesh.Done, "eval": slotmesh.Unknown} {
		harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
			large := storeLargeValue(c)
			c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: lost}, Kind: clustertest.ResetReply})
			runs, err := appendX(slotmesh.Idempotent(c.Context()), c.Client)
			require.Equal(c.T, want, slotmesh.OutcomeOf(err), "%s: %v", lost, err)
			require.Equal(c.T, 1, runs, lost)
			requireLargeValue(c, large+"x")
		})
	}
}

func TestUpdateOfALargeValueSeesAChangeJustBeforeItsWrite(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx, large, other := c.Context(), storeLargeValue(c), c.Connect()
		write := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "eval"}, Delay: 20 * time.Millisecond})
		c.Callers.Go(func() {
			assert.NoError(c.T, write.Wait(ctx, 1))
			assert.NoError(c.T, other.Append(ctx, "k", "a").Err())
		})
		runs, err := appendX(ctx, c.Client)
		require.NoError(c.T, err)
		require.Equal(c.T, 2, runs)
		requireLargeValue(c, large+"ax")
	})
}

func TestUpdateOfALargeValueDoesNotWaitForTheConnectionOfAWatch(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		storeLargeValue(c)
		ctx, client := c.Within(time.Second), c.Connect(func(o *slotmesh.Options) { o.Limits.Watching = 1 })
		require.NoError(c.T, client.Watch(ctx, func(*redis.Tx) error {
			_, err := slotmesh.Update(ctx, client, batch.StringCodec{}, "k", 0, func(string, bool) (string, error) { return "new", nil })
			return err
		}, "other"))
		require.Equal(c.T, "new", c.Value("k"))
	})
}

// Readers that extend the time to live do not change the value, so they cause no conflict.
func TestUpdateOfALargeValueOutlastsASlidingExpiry(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx, large, runs := c.Context(), storeLargeValue(c), 0
		_, err := slotmesh.Update(ctx, c.Client, batch.StringCodec{}, "k", 0, func(old string, _ bool) (string, error) {
			runs++
			return old + "x", c.Client.Expire(ctx, "k", time.Hour).Err()
		})
		require.NoError(c.T, err)
		require.Equal(c.T, 1, runs)
		requireLargeValue(c, large+"x")
	})
}

// twemproxy closes the connection at a WATCH.
func TestUpdateOfALargeValueUsesNoTransactionAtAProxyWithoutWatch(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		large, scripts := storeLargeValue(c), c.CountRequests(clustertest.Selector{Command: "eval"})
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "watch"}, Kind: clustertest.Reset, Count: -1})
		_, err := appendX(c.Within(50*time.Millisecond), c.Client)
		require.NoError(c.T, err)
		requireLargeValue(c, large+"x")
		require.Equal(c.T, 1, scripts.Hits())
	})
}

func TestUpdateOfALargeValueTakesTwoCommands(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		large := storeLargeValue(c)
		before := c.Client.Stats().Commands
		_, err := appendX(c.Context(), c.Client)
		require.NoError(c.T, err)
		require.EqualValues(c.T, 2, c.Client.Stats().Commands-before)
		requireLargeValue(c, large+"x")
	})
}

// After any other script, a read in the same slot goes to the node, because the script may have written keys that it has not declared.
func TestUpdateLeavesOtherKeysInTheCache(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, client := c.Context(), c.Connect(func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} })
		require.NoError(c.T, c.Client.MSet(ctx, "{a}settings", "s", "{a}n", 0).Err())
		require.NoError(c.T, client.Get(ctx, "{a}settings").Err())
		for i := range 10 {
			require.NoError(c.T, updateCounter(ctx, client, "{a}n", func() {}))
			require.Equal(c.T, "s", client.Get(ctx, "{a}settings").Val())
			require.Equal(c.T, strconv.Itoa(i+1), client.Get(ctx, "{a}n").Val())
		}
		require.EqualValues(c.T, 10, client.Stats().Cache.Hits)
	})
}

func TestUpdateReadsNeitherAReplicaNorTheCache(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		t, ctx, key := c.T, c.Context(), harness.KeyOn(0, "n")
		client := c.Connect(func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} })
		require.NoError(t, c.Client.Set(ctx, key, 1, 0).Err())
		require.Equal(t, "1", client.Get(ctx, key).Val())
		require.NoError(t, c.Faults.Lag(c.Faults.Replicas(c.Masters()[0])[0]))

		for i, marked := range []context.Context{redis.WithCache(ctx), slotmesh.WithReadFrom(ctx, slotmesh.ReadReplica)} {
			runs, before := 0, client.Stats().Cache.Hits
			require.NoError(t, updateCounter(marked, client, key, func() { runs++; require.Equal(t, 1, runs) }))
			require.Equal(t, before, client.Stats().Cache.Hits)
			require.Equal(t, strconv.Itoa(i+2), client.Get(ctx, key).Val(), "the client reads its own write")
		}
	})
}

func TestUpdateFollowsItsKeyBetweenReadAndWrite(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		key, runs := harness.KeyIn(slot, "n"), 0
		require.NoError(t, c.Client.Set(ctx, key, 1, time.Hour).Err())
		require.NoError(t, updateCounter(ctx, c.Client, key, func() { runs++; c.OpenSlot(slot, 1) }))
		for range 2 {
			require.NoError(t, updateCounter(ctx, c.Client, harness.KeyIn(slot, "new"), func() { runs++ }))
		}
		require.NoError(t, updateCounter(ctx, c.Client, key, func() { runs++; require.NoError(t, c.FinishMigration(ctx, slot)) }))
		require.Equal(t, 4, runs, "a move is no conflict")
		require.Equal(t, "3", c.Value(key))
		require.Equal(t, "2", c.Value(harness.KeyIn(slot, "new")))
		require.Positive(t, c.Client.TTL(ctx, key).Val())
	})
}

func TestDrainWaitsForAnUpdate(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.StartCall(func(ctx context.Context) error {
			return updateCounter(ctx, c.Client, "n", func() { time.Sleep(time.Second) })
		})
		require.NoError(c.T, c.Client.Drain(c.Context()))
		require.Equal(c.T, "1", c.Value("n"))
		require.ErrorIs(c.T, updateCounter(c.Context(), c.Client, "n", func() {}), slotmesh.ErrClosed)
	})
}

const hotKeyCallers = 300

// attemptsOnHotKey lets hotKeyCallers callers increment one key at once, and returns how often their functions have run.
func attemptsOnHotKey(c *harness.Cluster, key string, clients int, increment func(context.Context, *slotmesh.Client, string, func()) error) int {
	c.SetLatency(time.Millisecond)
	var all []*slotmesh.Client
	for range clients {
		all = append(all, c.Connect())
	}
	var runs atomic.Int64
	ctx := c.Context()
	for i := range hotKeyCallers {
		c.Callers.Go(func() { assert.NoError(c.T, increment(ctx, all[i%clients], key, func() { runs.Add(1) })) })
	}
	c.Callers.Wait()
	require.Equal(c.T, strconv.Itoa(hotKeyCallers), c.Value(key))
	return int(runs.Load())
}

func TestUpdatesOfAHotKeyNeedNoMoreAttemptsThanWatch(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		watches := attemptsOnHotKey(c, "watched", 1, func(ctx context.Context, client *slotmesh.Client, key string, onRun func()) error {
			for {
				if err := add(ctx, client, key, onRun); err != redis.TxFailedErr {
					return err
				}
			}
		})
		updates := attemptsOnHotKey(c, "updated", 1, updateCounter)
		c.T.Logf("%d attempts with Update, %d with Watch", updates, watches)
		require.LessOrEqual(c.T, updates, watches)
	})
}

// After the first attempts, each client has one attempt at a time. So a success fails at most one of each other client.
func TestAttemptsOnAHotKeyGrowOnlyWithTheClients(t *testing.T) {
	for _, clients := range []int{1, 3} {
		harness.Embedded(t, func(c *harness.Cluster) {
			require.LessOrEqual(c.T, attemptsOnHotKey(c, "n", clients, updateCounter), hotKeyCallers*(1+clients))
		})
	}
}

func TestUpdateThatPanicsInItsTurnHoldsUpNobody(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, runs, begun := c.Context(), 0, time.Now()
		require.Panics(c.T, func() {
			_ = updateCounter(ctx, c.Client, "n", func() {
				if runs++; runs > 1 {
					panic("in its turn")
				}
				require.NoError(c.T, c.Client.Incr(ctx, "n").Err())
			})
		})
		require.NoError(c.T, updateCounter(ctx, c.Client, "n", func() {}))
		require.Less(c.T, time.Since(begun), time.Second)
	})
}
