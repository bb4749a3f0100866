//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// hangOnce makes the first query ignore its context. It returns wrong rows when `wake` is called or the test ends.
func hangOnce(c *harness.Cluster, tb *table) (change func(*loaderOptions), wake func()) {
	hung, wake := context.WithCancel(c.T.Context())
	var began atomic.Bool
	return func(o *loaderOptions) {
		o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
			if began.Swap(true) {
				return tb.load(ctx, ids)
			}
			<-hung.Done()
			return map[int]int{ids[0]: -1}, nil
		}
	}, wake
}

func TestHungQueryGivesUpItsKeyAndItsTurn(t *testing.T) {
	for _, dead := range []bool{false, true} {
		for timeout, within := range map[time.Duration]time.Duration{0: 12 * time.Second, time.Second: 2100 * time.Millisecond} {
			harness.Embedded(t, func(c *harness.Cluster) {
				var tb table
				hang, wake := hangOnce(c, &tb)
				l := tb.loader(c.T, c.Client, hang, loadTimeout(timeout), func(o *loaderOptions) { o.MaxLoads = 1 })
				if dead {
					require.NoError(c.T, c.Kill(c.Masters()[0]))
				}
				c.Callers.Go(func() { _ = getWithin(500*time.Millisecond, l, 3) })
				pass(300 * time.Millisecond)
				getRows(c.Within(within), c.T, l, 3)
				wake()
				pass(time.Second)
				getRows(c.Context(), c.T, l, 3)
			})
		}
	}
}

func TestInvalidateFreesTheKeyOfAHungQuery(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		var tb table
		hang, wake := hangOnce(c, &tb)
		defer wake()
		l := tb.loader(c.T, c.Client, hang, mode)
		c.Callers.Go(func() { _ = getWithin(500*time.Millisecond, l, 1) })
		pass(time.Second)
		require.NoError(c.T, l.Invalidate(c.Context(), 1))
		require.Zero(c.T, timeOf(func() { getRows(c.Context(), c.T, l, 1) }))
	})
}

func TestLoadTimeoutEndsTheWaitOfACallerWithoutDeadline(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var tb table
		hang, _ := hangOnce(c, &tb)
		_, _, err := tb.loader(c.T, c.Client, hang, loadTimeout(time.Second)).GetOne(context.Background(), 1)
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		require.ErrorContains(c.T, err, "LoadTimeout")

		// A process without LoadTimeout renews its lock for ever.
		hang, wake := hangOnce(c, &tb)
		defer wake()
		c.Callers.Go(func() { getRowsOrNot(tb.loader(c.T, c.Connect(), hang), 2) })
		pass(time.Second)
		results := getRows(context.Background(), c.T, tb.loader(c.T, c.Client, loadTimeout(time.Second)), 2)
		require.ErrorContains(c.T, results[0].CacheErr, "kept the key locked")
	})
}

func getRowsOrNot(l *loader, ids ...int) { _, _ = l.Get(context.Background(), ids) }

func TestCloseEndsAllCallersThatWait(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb, client := table{takes: 10 * time.Second}, c.Connect()
		l := tb.loader(c.T, client, mode, func(o *loaderOptions) { o.MaxLoads = 1 })
		other := tb.loader(c.T, c.Client)
		c.Callers.Go(func() { getRowsOrNot(l, 1) })
		c.Callers.Go(func() { getRowsOrNot(other, 2) })
		pass(time.Second)
		var ended atomic.Int64
		for id := 1; id <= 3; id++ { // these wait for a load, for a lock and for a turn
			c.Callers.Go(func() {
				_, _, err := l.GetOne(context.Background(), id)
				assert.ErrorIs(c.T, err, slotmesh.ErrClosed)
				ended.Add(1)
			})
		}
		pass(time.Second)
		require.Zero(c.T, timeOf(func() { require.NoError(c.T, client.Close()) }))
		pass(time.Millisecond)
		require.EqualValues(c.T, 3, ended.Load())
		c.Callers.Wait()
	})
}

func TestLoadOfTheLoaderHasTheValuesButNotTheEndOfItsCaller(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		type trace struct{}
		tb, client := table{takes: time.Second}, c.Connect()
		l := tb.loader(c.T, client, loadTimeout(time.Minute), func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				assert.Equal(c.T, "id", ctx.Value(trace{}))
				return tb.load(ctx, ids)
			}
		})
		ids := []int{1}
		_, err := l.Get(context.WithValue(c.Within(time.Millisecond), trace{}, "id"), ids)
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		ids[0] = 2
		require.NoError(c.T, client.Drain(c.Context()))
		require.Equal(c.T, "10", c.Value(rowKey(1)))
	})
}

func TestBadRowFailsOnlyTheCallersWhoAskForIt(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb := table{takes: 100 * time.Millisecond}
		l := tb.loader(c.T, c.Client, mode, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				rows, err := tb.load(ctx, ids)
				if slices.Contains(ids, 0) {
					return nil, errQuery
				}
				return rows, err
			}
		})
		offer(c, 200, 10*time.Millisecond, func(i int) error {
			if i%10 == 5 {
				getRows(c.Within(time.Second), c.T, l, 1+i/50, 101, 102)
			} else {
				assert.ErrorIs(c.T, getWithin(time.Second, l, 1+i/50, 0), errQuery)
			}
			return nil
		})
	})
}

func TestBadRowOfOneProcessDoesNotLockOutAnother(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		c.SetLatency(time.Millisecond)
		tb := table{takes: 100 * time.Millisecond}
		failing := tb.loader(c.T, c.Client, mode, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				_, _ = tb.load(ctx, ids)
				return nil, errQuery
			}
		})
		other := tb.loader(c.T, c.Connect(), mode)
		offer(c, 200, 10*time.Millisecond, func(i int) error {
			if i%50 == 20 {
				getRows(c.Within(600*time.Millisecond), c.T, other, 1+i/100)
			}
			return getWithin(time.Second, failing, 1, 2, 0)
		})
	})
}

// A hookFunc runs before each pipeline.
type hookFunc struct {
	passHook
	before func(context.Context, []redis.Cmder)
}

func (h hookFunc) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.before(ctx, cmds)
		return next(ctx, cmds)
	}
}

func TestPanicOfAHookFreesTheKeyAndTheTurn(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var panicked atomic.Bool
		c.Client.AddHook(hookFunc{before: func(_ context.Context, cmds []redis.Cmder) {
			if cmds[0].Name() == "eval" && !panicked.Swap(true) {
				panic("bug")
			}
		}})
		l := new(table).loader(c.T, c.Client, func(o *loaderOptions) { o.MaxLoads = 1 })
		require.Panics(c.T, func() { getRowsOrNot(l, 1) })
		getRows(c.Within(time.Second), c.T, l, 1)
	})
}

func TestCallerDoesNotWaitForAQueryWithoutItsKey(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		quick, slow := table{takes: time.Second}, table{takes: 10 * time.Second}
		l := quick.loader(c.T, c.Client, mode, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				if len(ids) > 1 {
					return slow.load(ctx, ids)
				}
				return quick.load(ctx, ids)
			}
		})
		other := quick.loader(c.T, c.Connect())
		c.Callers.Go(func() { getRows(c.Context(), c.T, other, 1) })
		pass(time.Millisecond)
		c.Callers.Go(func() { getRows(c.Context(), c.T, l, upTo(100)...) })
		pass(time.Millisecond)
		getRows(c.Within(1200*time.Millisecond), c.T, l, 1)
		require.NoError(c.T, l.Invalidate(c.Context(), 1))
		getRows(c.Within(1200*time.Millisecond), c.T, l, 1)
		c.Callers.Wait()
	})
}

func TestUndecodableValueIsLoadedAgainOnce(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		c.SetLatency(time.Millisecond)
		require.NoError(c.T, c.Client.Set(c.Context(), rowKey(1), `"old"`, 0).Err())
		tb := table{takes: time.Second}
		for _, client := range []*slotmesh.Client{c.Client, c.Connect()} {
			l := tb.loader(c.T, client, mode)
			for range 5 {
				c.Callers.Go(func() { assert.Equal(c.T, []loaded{{Value: 10, OK: true}}, getRows(c.Context(), c.T, l, 1)) })
			}
		}
		c.Callers.Wait()
		require.Equal(c.T, []int{1}, tb.rows())
		require.Equal(c.T, "10", c.Value(rowKey(1)))
		require.Zero(c.T, c.Client.Stats().Loader.Hits)
		require.Positive(c.T, c.Client.Stats().Loader.Undecodable)
	})
}

func TestValueThatAnOlderReleaseIsLoadingIsNotServed(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Callers.Go(func() { // stores its format again as soon as the key is deleted
			for range 100 {
				assert.NoError(c.T, c.Client.Set(c.Context(), rowKey(1), `"old"`, 0).Err())
				time.Sleep(time.Millisecond)
			}
		})
		pass(time.Millisecond)
		c.SetLatency(10 * time.Millisecond)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "eval"}, Count: -1, Delay: 50 * time.Millisecond})
		results := getRows(c.Context(), c.T, new(table).loader(c.T, c.Connect()), 1)
		require.ErrorContains(c.T, results[0].CacheErr, "cannot decode")
		c.Callers.Wait()
	})
}

func TestInvalidateDeletesAfterItsContextHasEnded(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(time.Millisecond)
		l := new(table).loader(c.T, c.Client)
		cancelled, cancel := context.WithCancel(c.Context())
		cancel()
		for _, ctx := range []context.Context{cancelled, c.Within(-1)} {
			getRows(c.Context(), c.T, l, 1)
			require.NoError(c.T, l.Invalidate(ctx, 1))
			require.Empty(c.T, c.Value(rowKey(1)))
		}
	})
}

func TestFailedInvalidateIsRepeatedAndHidesTheOldRow(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.MSet(ctx, rowKey(1), "-1", rowKey(2), "20").Err())
		l, sibling := new(table).loader(c.T, c.Client), new(table).loader(c.T, c.Client)
		refusal := c.AnswerAll(clustertest.Selector{Command: "del"}, "NOREPLICAS Not enough good replicas to write.")
		require.Error(c.T, l.Invalidate(c.Within(time.Second), 1))
		pass(10 * time.Second)
		results := getRows(ctx, c.T, sibling, 1, 2)
		require.ErrorContains(c.T, results[0].CacheErr, "Invalidate")
		require.True(c.T, results[1].Hit)

		refusal.Remove()
		pass(2 * time.Second)
		require.Empty(c.T, c.Value(rowKey(1)))
		require.NoError(c.T, getRows(ctx, c.T, l, 1)[0].CacheErr)
	})
}

func TestOldRowDoesNotReturnWithItsShard(t *testing.T) {
	for _, outage := range harness.Outages[1:] { // a killed node loses its data
		harness.Embedded(t, func(c *harness.Cluster) {
			require.NoError(c.T, c.Client.Set(c.Context(), rowKey(3), "-1", 0).Err())
			l := new(table).loader(c.T, c.Client)
			require.NoError(c.T, outage.Begin(c, c.Masters()[0]))
			getRows(c.Context(), c.T, l, 3)
			pass(5 * time.Second)
			require.Error(c.T, l.Invalidate(c.Within(time.Second), 3))
			pass(5 * time.Second)
			require.NoError(c.T, outage.End(c, c.Masters()[0]))
			c.Eventually("a hit", func() bool { return getRows(c.Context(), c.T, l, 3)[0].Hit })
		})
	}
}

func TestMistakesAreLoggedButOutagesAreNot(t *testing.T) {
	answer := func(text string) func(*harness.Cluster) *slotmesh.Client {
		return func(c *harness.Cluster) *slotmesh.Client {
			c.AnswerAll(clustertest.Selector{Command: "eval"}, text)
			return c.Client
		}
	}
	for _, test := range []struct {
		want  string
		begin func(*harness.Cluster) *slotmesh.Client
	}{
		{"password", func(c *harness.Cluster) *slotmesh.Client {
			c.MustDo(c.Masters()[0], "acl", "setuser", "app", "on", ">secret", "~*", "+@all")
			client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password, o.Addrs = "app", "secret", c.Masters()[:1] })
			return client // the other masters do not know the user
		}},
		{"PreferReplica", func(c *harness.Cluster) *slotmesh.Client {
			return c.Connect(func(o *slotmesh.Options) { o.ReadFrom = slotmesh.ReadReplica })
		}},
		{"EVAL", answer("ERR unknown command 'eval', with args beginning with: 'secret OOM '")},
		{"refuses a command or a script", answer("ERR scripts are disabled")},
		{"", answer("OOM command not allowed when used memory > 'maxmemory'.")},
		{"", answer("LOADING Redis is loading the dataset in memory")},
		{"", func(c *harness.Cluster) *slotmesh.Client {
			require.NoError(c.T, c.Kill(c.Masters()[1]))
			return c.Client
		}},
	} {
		harness.Embedded(t, func(c *harness.Cluster) {
			var log strings.Builder
			client := test.begin(c)
			l := new(table).loader(c.T, client, func(o *loaderOptions) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			for range 10 {
				require.Error(c.T, getRows(c.Within(time.Second), c.T, l, 1)[0].CacheErr, test.want)
				pass(10 * time.Second)
			}
			require.Equal(c.T, test.want != "", client.Stats().Loader.Mistakes > 0, test.want)
			if test.want == "" {
				require.Empty(c.T, log.String())
			} else {
				require.Equal(c.T, 2, strings.Count(log.String(), test.want), "once a minute: %s", &log)
				require.NotContains(c.T, log.String(), "secret")
			}
			strict := new(table).loader(c.T, client, func(o *loaderOptions) { o.RequireCache = true })
			require.ErrorContains(c.T, getWithin(time.Second, strict, 1), "RequireCache")
		})
	}
}

func TestIDsWithOneKeyGetTheirOwnRows(t *testing.T) {
	for _, strict := range []bool{false, true} {
		harness.Embedded(t, func(c *harness.Cluster) {
			l := new(table).loader(c.T, c.Client, func(o *loaderOptions) {
				o.RequireCache, o.Key = strict, func(id int) string { return rowKey(id % 10) }
			})
			for range 2 { // the key is missing, and then cached
				results := getRows(c.Context(), c.T, l, 11, 2, 1, 2, 11)
				require.ErrorContains(c.T, results[0].CacheErr, "LoaderOptions.Key")
				require.NoError(c.T, results[1].CacheErr)
				getRows(c.Context(), c.T, l, 1)
			}
		})
	}
}

func TestRowWhoseLockHasExpiredIsReported(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := new(table).loader(c.T, c.Client, func(o *loaderOptions) {
			o.Load = func(context.Context, []int) (map[int]int, error) {
				defer c.AnswerAll(clustertest.Selector{Command: "eval"}, "OOM command not allowed when used memory > 'maxmemory'.").Remove()
				time.Sleep(4 * time.Second)
				return map[int]int{1: 10}, nil
			}
		})
		require.ErrorContains(c.T, getRows(c.Context(), c.T, l, 1)[0].CacheErr, "lock has expired")
	})
}

func TestLoadThatOutlastsAShutdownStoresNoInvalidatedRow(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		tb, client := table{takes: 5 * time.Second}, c.Connect()
		l := tb.loader(c.T, client, loadTimeout(20*time.Second))
		c.Callers.Go(func() { getRows(c.Context(), c.T, l, 1, 2) })
		pass(time.Millisecond)
		c.Callers.Go(func() { assert.NoError(c.T, client.Drain(c.Context())) })
		pass(4 * time.Second)
		require.ErrorIs(c.T, l.Invalidate(c.Context(), 1), slotmesh.ErrClosed)
		c.Callers.Wait()
		require.Equal(c.T, []string{"", "20"}, []string{c.Value(rowKey(1)), c.Value(rowKey(2))})
		require.EqualValues(c.T, 1, client.Stats().Loader.PendingDeletes)
	})
}

// A wait for a mutex would stop the virtual time of users' tests.
func TestLoadTimeoutPassesInVirtualTimeWithLatency(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		tb := table{takes: time.Minute}
		c.SetLatency(time.Millisecond)
		require.ErrorContains(c.T, getWithin(2*time.Second, tb.loader(c.T, c.Client, loadTimeout(time.Second)), 1), "LoadTimeout")
		pass(time.Second)
	})
}

func TestErrorOfAQueryReachesItsCallerOrTheLog(t *testing.T) {
	const callerWaits, timeout = time.Second, 5 * time.Second
	for _, takes := range []time.Duration{0, 2 * callerWaits, timeout + time.Second} {
		for _, fail := range []func() error{func() error { return errors.New("true cause") }, func() error { panic("true cause") }} {
			harness.Embedded(t, func(c *harness.Cluster) {
				var log strings.Builder
				l := new(table).loader(c.T, c.Client, loadTimeout(timeout), func(o *loaderOptions) {
					o.Logger = slog.New(slog.NewTextHandler(&log, nil))
					o.Load = func(context.Context, []int) (map[int]int, error) {
						time.Sleep(takes)
						return nil, fail()
					}
				})
				err := getWithin(callerWaits, l, 1)
				time.Sleep(takes)
				synctest.Wait()
				require.Equal(c.T, 1, strings.Count(err.Error()+log.String(), "true cause"), "%v\n%s", err, &log)
			})
		}
	}
}
