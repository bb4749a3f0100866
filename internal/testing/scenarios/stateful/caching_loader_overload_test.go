//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// offer starts n requests at even intervals, whether or not the earlier ones have ended. It counts the successes.
func offer(c *harness.Cluster, n int, every time.Duration, request func(i int) error) int {
	var ok atomic.Int64
	for i := range n {
		c.Callers.Go(func() {
			if request(i) == nil {
				ok.Add(1)
			}
		})
		time.Sleep(every)
	}
	c.Callers.Wait()
	return int(ok.Load())
}

func getWithin(limit time.Duration, l *loader, ids ...int) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, err := l.Get(ctx, ids)
	return err
}

func TestHeavy_OverloadedLoaderServesWhatTheDatabaseCan(t *testing.T) {
	integration.Require(t) // slow
	const bound, lasts = 2, 8 * time.Second
	oneID := func(l *loader, i int) error { return getWithin(time.Second, l, 3*i) }
	for _, kind := range []struct {
		name    string
		dead    bool
		takes   time.Duration
		request func(l *loader, i int) error
	}{
		{"dead shard", true, 100 * time.Millisecond, oneID},
		{"cold cache", false, 100 * time.Millisecond, oneID},
		{"dead shard, slow queries", true, 700 * time.Millisecond, oneID},
		{"dead shard, cold cache, overlapping pages", true, 200 * time.Millisecond, func(l *loader, i int) error {
			return getWithin(time.Second, l, 3*(i%7), 3*(i%11), 3*(i%13), 3*i+1, 3*(i/2)+2)
		}},
		{"cold cache, callers that cancel", false, 200 * time.Millisecond, func(l *loader, i int) error {
			ctx, cancel := context.WithCancel(context.Background())
			defer time.AfterFunc(time.Second, cancel).Stop()
			_, err := l.Get(ctx, []int{i})
			return err
		}},
	} {
		for _, factor := range integration.Size([]float64{0.5, 2}, []float64{0.5, 1, 2, 10}) {
			t.Run(fmt.Sprintf("%s, %v times the capacity", kind.name, factor), func(t *testing.T) {
				inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
					c.SetLatency(time.Millisecond)
					tb := table{takes: kind.takes}
					l := tb.loader(c.T, c.Client, mode, func(o *loaderOptions) { o.MaxLoads = bound })
					if kind.dead {
						require.NoError(c.T, c.Kill(c.Masters()[0]))
					}
					capacity := float64(bound * lasts / kind.takes)
					offered := int(factor * capacity)
					ok := offer(c, offered, lasts/time.Duration(offered), func(i int) error { return kind.request(l, i) })
					pass(time.Second)
					c.T.Logf("%d offered, capacity %v, %d succeeded, %d queries", offered, capacity, ok, len(tb.queries))
					require.GreaterOrEqual(c.T, float64(ok), 0.9*min(float64(offered), capacity))
					require.LessOrEqual(c.T, tb.most, bound)
					require.LessOrEqual(c.T, len(tb.queries), ok+4*bound, "hardly a query is in vain")
				})
			})
		}
	}
}

// Workers keep the queue full, but all have time. If the newest went first, some would starve.
func TestCallersWithTimeGetTheirTurnsInOrder(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb := table{takes: 100 * time.Millisecond}
		l := tb.loader(c.T, c.Client, mode, func(o *loaderOptions) { o.MaxLoads = 2 })
		for worker := range 10 {
			c.Callers.Go(func() {
				for i := range 10 {
					assert.NoError(c.T, getWithin(time.Second, l, 10*worker+i))
				}
			})
		}
		c.Callers.Wait()
	})
}

func TestCachedIDsNeedNoTurn(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb := table{takes: time.Second}
		l := tb.loader(c.T, c.Client, mode, func(o *loaderOptions) { o.MaxLoads = 1 })
		getRows(c.Context(), c.T, l, 1, -1)
		c.Callers.Go(func() { getRows(c.Context(), c.T, l, 2) })
		pass(time.Millisecond)
		results, _ := l.Get(c.Within(100*time.Millisecond), []int{1, -1, 3})
		require.Equal(c.T, []loaded{{Value: 10, OK: true, Hit: true}, {Hit: true}}, results[:2])
		require.ErrorContains(c.T, results[2].Err, "MaxLoads")
		require.ErrorIs(c.T, results[2].Err, context.DeadlineExceeded)
		c.Callers.Wait()
	})
}

// hotRow has three processes ask for one row, 50 times a second for five seconds. Each request has one second.
func hotRow(c *harness.Cluster, tb *table, change func(*loaderOptions)) (succeeded int) {
	var loaders []*loader
	for range 3 {
		loaders = append(loaders, tb.loader(c.T, c.Connect(), change))
	}
	return offer(c, 250, 20*time.Millisecond, func(i int) error { return getWithin(time.Second, loaders[i%3], 1) })
}

func TestQuerySlowerThanItsCallersFillsTheCache(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		tb := table{takes: 1500 * time.Millisecond}
		require.GreaterOrEqual(c.T, hotRow(c, &tb, loadTimeout(5*time.Second)), 215)
		require.Len(c.T, tb.queries, 1)
	})
}

func TestQueryThatIgnoresItsContextIsStoredWithoutLoadTimeout(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		tb := table{takes: 3500 * time.Millisecond}
		hotRow(c, &tb, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				return tb.load(context.WithoutCancel(ctx), ids)
			}
		})
		require.Equal(c.T, "10", c.Value(rowKey(1)))
		require.Len(c.T, tb.queries, 1)
	})
}

func TestCallerWithTheMostTimeTakesOver(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		tb := table{takes: 900 * time.Millisecond}
		var began atomic.Bool
		hotRow(c, &tb, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				if !began.Swap(true) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return tb.load(ctx, ids)
			}
		})
		require.Equal(c.T, "10", c.Value(rowKey(1)))
		require.Len(c.T, tb.queries, 1)
	})
}

func TestWaitingProcessesSendFewScripts(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const processes, rows = 4, 200
		tb, scripts := table{takes: 5 * time.Second}, c.CountRequests(clustertest.Selector{Command: "eval"})
		for range processes {
			l := tb.loader(c.T, c.Connect())
			for range 3 {
				c.Callers.Go(func() { getRows(c.Context(), c.T, l, rand.Perm(rows)...) })
			}
			pass(time.Millisecond)
		}
		require.Less(c.T, timeOf(c.Callers.Wait), 5200*time.Millisecond)
		require.Equal(c.T, upTo(rows), tb.rows())
		// The loading process locks, renews six times and stores. The others see each key twice, and poll eight of them.
		require.LessOrEqual(c.T, scripts.Hits(), 8*rows+(processes-1)*(2*rows+8*60))
	})
}
