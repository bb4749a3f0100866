//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const slowID = 666

// slowRow makes the queries for slowID take 2 s.
func slowRow(o *loaderOptions) {
	load := o.Load
	o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
		if slices.Contains(ids, slowID) {
			_ = sleep.For(ctx, 2*time.Second)
		}
		return load(ctx, ids)
	}
}

func TestSlowRowDoesNotFailTheCallersOfOtherRows(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mode := loadTimeout(20 * time.Second)
		tb := table{takes: time.Millisecond}
		here, there := tb.loader(c.T, c.Client, mode, slowRow), tb.loader(c.T, c.Connect(), mode, slowRow)
		c.Callers.Go(func() { getRows(c.Context(), c.T, here, 1, 2, slowID) })
		pass(time.Millisecond)
		require.Error(c.T, getRows(c.Within(500*time.Millisecond), c.T, here, 1)[0].CacheErr)
		require.Error(c.T, getRows(c.Within(500*time.Millisecond), c.T, there, 2)[0].CacheErr)
		c.Callers.Wait()
	})
}

func TestCallerThatLoadsASpareStillGetsTheFirstResult(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb := table{takes: 700 * time.Millisecond}
		l := tb.loader(c.T, c.Client, mode)
		c.Callers.Go(func() { getRows(c.Context(), c.T, l, 1, 2) })
		pass(time.Millisecond)
		ctx := c.Within(time.Second)
		require.NoError(c.T, getRows(ctx, c.T, l, 1)[0].CacheErr)
		require.NoError(c.T, ctx.Err())
		pass(time.Second)
	})
}

func TestKeyThatIsNeverStoredStarvesNoProcess(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mode := loadTimeout(20 * time.Second)
		c.SetLatency(time.Millisecond)
		tb := table{takes: 100 * time.Millisecond}
		var loaders []*loader
		for range 3 {
			loaders = append(loaders, tb.loader(c.T, c.Connect(), mode, func(o *loaderOptions) {
				o.TTLOf = func(int, int) time.Duration { return 0 }
			}))
		}
		require.Equal(c.T, 200, offer(c, 200, 10*time.Millisecond, func(i int) error { return getWithin(time.Second, loaders[i%3], 1) }))
		pass(time.Second)
	})
}

func TestSlowRowOfAFailedShardLeavesTurnsForOthers(t *testing.T) {
	for _, dead := range []bool{false, true} {
		inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
			l := new(table).loader(c.T, c.Client, mode, slowRow, func(o *loaderOptions) { o.MaxLoads = 4 })
			if dead {
				require.NoError(c.T, c.Kill(c.Masters()[0]))
			} else {
				c.AnswerAll(clustertest.Selector{Command: "eval"}, "OOM command not allowed when used memory > 'maxmemory'.")
			}
			for range 8 {
				c.Callers.Go(func() { getRows(c.Within(10*time.Second), c.T, l, slowID) })
				pass(100 * time.Millisecond)
			}
			getRows(c.Within(500*time.Millisecond), c.T, l, 1)
			c.Callers.Wait()
		})
	}
}

func TestCallerWithLittleTimeLeftTakesOverWhileTheDatabaseIsIdle(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := new(table).loader(c.T, c.Client, slowRow, func(o *loaderOptions) { o.RequireCache = true })
		getRows(c.Context(), c.T, l, slowID)
		require.NoError(c.T, l.Invalidate(c.Context(), slowID))
		c.Callers.Go(func() { assert.Error(c.T, getWithin(600*time.Millisecond, l, 1, slowID)) })
		pass(time.Millisecond)
		getRows(c.Within(time.Second), c.T, l, 1)
	})
}

func TestHungHolderLosesItsLockLikeADeadOne(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Callers.Go(func() {
			load(c.Within(100*time.Millisecond), c.Client, func(context.Context) (string, error) { return "late", sleep.For(c.T.Context(), 5*time.Second) })
		})
		pass(time.Millisecond)
		require.Equal(c.T, "v", load(c.Within(3500*time.Millisecond), c.Connect(), new(database).query(1, "v", nil)))
		c.Callers.Wait()
	})
}

func TestSlowStoreIsReportedOnlyForItsShard(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := new(table).loader(c.T, c.Client, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "eval", Key: rowKey(1)}, Delay: time.Second})
				return new(table).load(ctx, ids)
			}
		})
		results := getRows(c.Context(), c.T, l, 1, 2)
		require.Error(c.T, results[0].CacheErr)
		require.NoError(c.T, results[1].CacheErr)
	})
}

func TestPendingDeletionHidesTheRowFromGetOrLoadAndOutlastsShutdown(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.MSet(c.Context(), rowKey(1), "old", rowKey(2), "old").Err())
		client := c.Connect()
		l := new(table).loader(c.T, client, slowRow)
		refusal := c.AnswerAll(clustertest.Selector{Command: "del"}, "NOREPLICAS Not enough good replicas to write.")
		require.Error(c.T, l.Invalidate(c.Within(time.Second), 1))
		value, err := client.GetOrLoad(c.Context(), rowKey(1), 0, new(database).query(1, "new", nil))
		require.NoError(c.T, err)
		require.Equal(c.T, "new", value)
		pass(600 * time.Millisecond)
		refusal.Remove()
		require.NoError(c.T, client.Drain(c.Context()))
		require.Empty(c.T, c.Value(rowKey(1)))

		client = c.Connect()
		l = new(table).loader(c.T, client, slowRow)
		c.Callers.Go(func() { getRows(c.Context(), c.T, l, slowID) })
		pass(time.Millisecond)
		c.Callers.Go(func() { assert.NoError(c.T, client.Drain(c.Context())) })
		pass(time.Millisecond)
		require.NoError(c.T, l.Invalidate(c.Context(), 2))
		require.Empty(c.T, c.Value(rowKey(2)))
		c.Callers.Wait()
	})
}

func TestSilentShardDoesNotDelayOtherDeletions(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.Set(c.Context(), rowKey(1), "old", 0).Err())
		l := new(table).loader(c.T, c.Client)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "del", Key: rowKey(0)}, Count: -1, Delay: 10 * time.Second})
		refusal := c.AnswerAll(clustertest.Selector{Command: "del", Key: rowKey(1)}, "ERR refused")
		require.Error(c.T, l.Invalidate(c.Within(time.Millisecond), 0, 1))
		pass(100 * time.Millisecond)
		refusal.Remove()
		pass(500 * time.Millisecond)
		require.Empty(c.T, c.Value(rowKey(1)))
	})
}

func TestGetOrLoadGoesOnIfMemoryIsFull(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.AnswerAll(clustertest.Selector{Command: "eval"}, "OOM command not allowed when used memory > 'maxmemory'.")
		require.Equal(c.T, "v", load(c.Context(), c.Client, new(database).query(1, "v", nil)))
	})
}

// touchyCodec panics for the value 0.
type touchyCodec struct{ batch.JSONCodec[int] }

func (c touchyCodec) Decode(data string, value *int) error {
	if data == "0" {
		panic("bug")
	}
	return c.JSONCodec.Decode(data, value)
}

func TestPanicOfDecodeIsAnErrorOfItsValue(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.Set(c.Context(), rowKey(1), "0", 0).Err())
		results, _ := new(table).loader(c.T, c.Client, func(o *loaderOptions) { o.Codec = touchyCodec{} }).Get(c.Context(), []int{0, 1})
		require.ErrorContains(c.T, results[0].Err, "panic while decoding: bug")
		require.Equal(c.T, loaded{Value: 10, OK: true}, results[1])
	})
}

func TestFailedSpareLeavesTheFirstResult(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb := table{takes: 600 * time.Millisecond}
		l := tb.loader(c.T, c.Client, mode, func(o *loaderOptions) {
			load := o.Load
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				if len(ids) == 1 {
					return nil, errors.New("too many connections")
				}
				return load(ctx, ids)
			}
		})
		c.Callers.Go(func() { getRows(c.Context(), c.T, l, 1, 2) })
		pass(time.Millisecond)
		getRows(c.Within(time.Second), c.T, l, 1)
	})
}

func TestInvalidationsDoNotKeepShutdownWaiting(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var tb table
		l := tb.loader(c.T, c.Client)
		c.SetLatency(20 * time.Millisecond)
		for id := range 4 {
			c.Callers.Go(func() {
				for l.Invalidate(c.T.Context(), id) == nil {
					time.Sleep(time.Millisecond)
				}
			})
			time.Sleep(7 * time.Millisecond)
		}
		require.NoError(c.T, c.Client.Drain(c.Within(5*time.Second)))
	})
}

func TestPagesThatShareASlowRowLeaveTurnsForOthers(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		l := new(table).loader(c.T, c.Client, mode, slowRow)
		for _, addr := range c.Masters() {
			require.NoError(c.T, c.Kill(addr))
		}
		served := offer(c, 60, 50*time.Millisecond, func(i int) error {
			c.Callers.Go(func() { _ = getWithin(10*time.Second, l, slowID, 1000+i) })
			return getWithin(500*time.Millisecond, l, 2000+i)
		})
		require.Equal(c.T, 60, served)
		pass(20 * time.Second)
	})
}

func TestSparesOfASlowRowHoldUpNoGoodRows(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := new(table).loader(c.T, c.Client, loadTimeout(20*time.Second), slowRow, func(o *loaderOptions) { o.MaxLoads = 8 })
		cached := upTo(10)
		getRows(c.Context(), c.T, l, cached...)
		for _, ids := range [][]int{{slowID, 11, 12}, {slowID, 11}} {
			c.Callers.Go(func() { _ = getWithin(time.Second, l, ids...) })
			pass(time.Millisecond)
		}
		for n := range cached {
			c.Callers.Go(func() { _ = getWithin(time.Second, l, append([]int{slowID}, cached[:n]...)...) })
			pass(time.Millisecond)
		}
		getRows(c.Within(time.Second), c.T, l, 11, 12)
		getRows(c.Within(100*time.Millisecond), c.T, l, 13)
		pass(5 * time.Second)
	})
}

func TestQueryGetsNoIDTwiceForAWaitAndItsSpare(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		tb := table{takes: 700 * time.Millisecond}
		l := tb.loader(c.T, c.Client, loadTimeout(20*time.Second), func(o *loaderOptions) {
			o.MaxLoads = 3
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				if slices.Contains(ids, slowID) {
					return nil, errors.Join(sleep.For(ctx, 1100*time.Millisecond), errors.New("bad row"))
				}
				return tb.load(ctx, ids)
			}
		})
		// The first query fails while all turns are taken. The third call then waits for a turn, and so does its spare.
		for _, call := range []struct {
			after, limit time.Duration // in milliseconds
			ids          []int
		}{{0, 9000, []int{1, slowID}}, {10, 1000, []int{1}}, {510, 1000, []int{1}}, {530, 9000, []int{7}}, {10, 9000, []int{8}}} {
			pass(call.after * time.Millisecond)
			c.Callers.Go(func() { _ = getWithin(call.limit*time.Millisecond, l, call.ids...) })
		}
		pass(time.Minute)
		require.NotContains(c.T, tb.queries, []int{1, 1})
	})
}

func TestHastyCallersDoNotProlongTheWaitForAForeignLock(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.HSet(c.Context(), rowKey(1), "slotmesh:loading", "stranger").Err())
		l := new(table).loader(c.T, c.Client, loadTimeout(time.Second))
		c.SetLatency(2 * time.Millisecond)
		hasty, stop := context.WithCancel(c.Context())
		defer stop()
		c.Callers.Go(func() {
			for i := 0; sleep.For(hasty, 7*time.Millisecond) == nil; i++ {
				c.Callers.Go(func() { _ = getWithin(time.Duration(3000+i*997%30000)*time.Microsecond, l, 1) })
			}
		})
		began := time.Now()
		require.NoError(c.T, getWithin(time.Minute/2, l, 1)) // a caller with so much time has no spare before 15 s
		stop()
		require.Less(c.T, time.Since(began), 5*time.Second)
	})
}

func TestRowThatSharesItsSparesWithASlowRowGetsOneOnItsOwn(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := new(table).loader(c.T, c.Client, loadTimeout(20*time.Second), slowRow)
		for _, ids := range [][]int{{slowID, 1, 2, 3}, {slowID, 1, 2}, {slowID, 1, 3}} {
			c.Callers.Go(func() { _ = getWithin(time.Second, l, ids...) })
			pass(time.Millisecond)
		}
		getRows(c.Within(time.Second), c.T, l, 1)
		pass(5 * time.Second)
	})
}

func TestSlowRowAndItsSparesLeaveATurnForOthers(t *testing.T) {
	for _, turns := range []int{3, 4, 8} {
		harness.Embedded(t, func(c *harness.Cluster) {
			l := new(table).loader(c.T, c.Client, loadTimeout(20*time.Second), slowRow, func(o *loaderOptions) { o.MaxUncachedLoads = turns })
			for _, addr := range c.Masters() {
				require.NoError(c.T, c.Kill(addr))
			}
			served := offer(c, 40, 50*time.Millisecond, func(i int) error {
				ids := []int{slowID, 1000 + i, 1}
				if i%10 == 9 {
					ids = ids[:2]
				}
				c.Callers.Go(func() { _ = getWithin(time.Second, l, ids...) })
				return getWithin(500*time.Millisecond, l, 2000+i)
			})
			require.Equal(c.T, 40, served, "%d turns", turns)
			pass(20 * time.Second)
		})
	}
}
