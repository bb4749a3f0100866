//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

type (
	loader        = slotmesh.Loader[int, int]
	loaderOptions = slotmesh.LoaderOptions[int, int]
	loaded        = slotmesh.Loaded[int]
)

// A table is a fake of a database table. It has a row for each ID that is not negative, with ten times the ID as its
// value.
type table struct {
	takes time.Duration

	mu            sync.Mutex
	queries       [][]int
	running, most int // queries at the same time
}

func (tb *table) load(ctx context.Context, ids []int) (map[int]int, error) {
	tb.mu.Lock()
	tb.queries = append(tb.queries, ids)
	tb.running++
	tb.most = max(tb.most, tb.running)
	tb.mu.Unlock()
	err := sleep.For(ctx, tb.takes)
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.running--
	rows := make(map[int]int)
	for _, id := range ids {
		if id >= 0 {
			rows[id] = 10 * id
		}
	}
	return rows, err
}

// rows returns the IDs of all queries, sorted.
func (tb *table) rows() []int {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	return slices.Sorted(slices.Values(slices.Concat(tb.queries...)))
}

// rowKey returns a key on the master with the index id%3. Each of the first thousands of IDs has its own slot.
func rowKey(id int) string {
	n := max(id, -id)
	return harness.KeyIn(harness.SlotOn(n%3)+uint16(n), strconv.Itoa(id))
}

func (tb *table) loader(t *testing.T, client *slotmesh.Client, change ...func(*loaderOptions)) *loader {
	o := loaderOptions{Key: rowKey, Load: tb.load, TTL: time.Hour, Logger: slog.New(slog.DiscardHandler)}
	for _, apply := range change {
		apply(&o)
	}
	l, err := slotmesh.NewLoader(client, o)
	require.NoError(t, err)
	return l
}

// inBothModes runs a test with loads that belong to their callers, and with loads that belong to the loader.
func inBothModes(t *testing.T, test func(c *harness.Cluster, mode func(*loaderOptions))) {
	for name, timeout := range map[string]time.Duration{"without LoadTimeout": 0, "with LoadTimeout": 20 * time.Second} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) { test(c, loadTimeout(timeout)) })
		})
	}
}

func loadTimeout(d time.Duration) func(*loaderOptions) {
	return func(o *loaderOptions) { o.LoadTimeout = d }
}

// longWait keeps a stall of the machine from counting as a failed shard.
func longWait(o *loaderOptions) { o.CacheWait = 5 * harness.Timeout }

// outlastStalls keeps a stall of the machine from failing a command.
func outlastStalls(o *slotmesh.Options) {
	patient(o)
	o.ReadTimeout, o.Breaker.SuspectAfter = -1, harness.Timeout
}

// locksMayHaveExpired reports whether the life of a lock has passed since `start`. A stall of the machine may then have
// cost a caller its locks, so that rows were not stored or were loaded twice.
func locksMayHaveExpired(start time.Time) bool {
	const lockLife, margin = 3 * time.Second, 100 * time.Millisecond
	return time.Since(start) >= lockLife-margin
}

// withinALockLife runs `calls`. If locks may have expired meanwhile, it empties the cluster and runs them again.
func withinALockLife(c *harness.Cluster, calls func()) {
	for range 5 {
		start := time.Now()
		if calls(); !locksMayHaveExpired(start) {
			return
		}
		require.NoError(c.T, c.Client.FlushAll(c.Context()).Err())
	}
	c.T.Fatal("the calls took longer than a lock lives, five times")
}

func upTo(n int) (ids []int) {
	for id := range n {
		ids = append(ids, id)
	}
	return ids
}

// getRows calls Get, and checks that each ID has the result that the table has.
func getRows(ctx context.Context, t *testing.T, l *loader, ids ...int) []loaded {
	t.Helper()
	results, err := l.Get(ctx, ids)
	assert.NoError(t, err)
	for i, id := range ids {
		assert.Equal(t, []any{10 * max(0, id), id >= 0}, []any{results[i].Value, results[i].OK}, "ID %d", id)
	}
	return results
}

func timeOf(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

type passHook struct{}

func (passHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (passHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (passHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func TestLoaderNeedsOneRoundTripForHitsAndThreeForMisses(t *testing.T) {
	for _, hooked := range []bool{false, true} {
		harness.Embedded(t, func(c *harness.Cluster) {
			if hooked {
				c.Client.AddHook(passHook{})
			}
			c.OpenConnections(c.Client)
			c.SetLatency(time.Millisecond)
			var tb table
			l := tb.loader(c.T, c.Client)
			roundTrips := func(ids ...int) int {
				return int(timeOf(func() { getRows(c.Context(), c.T, l, ids...) }) / time.Millisecond)
			}
			require.Equal(c.T, 3, roundTrips(append(upTo(100), 7, -1, 7, -1)...))
			require.Equal(c.T, 1, roundTrips(upTo(100)...))
			require.Equal(c.T, 3, roundTrips(upTo(110)...))
			require.Equal(c.T, 2, roundTrips(1, -1), "an absent ID is remembered")
			require.Equal(c.T, 0, roundTrips())
			require.Equal(c.T, [][]int{append(upTo(100), -1), upTo(110)[100:]}, tb.queries)
			require.Equal(c.T, routing.LoaderStats{Hits: 202, Misses: 114, Loads: 111}, c.Client.Stats().Loader)
		})
	}
}

func TestLoaderUsesTheClientSideCache(t *testing.T) {
	embedded(t, func(f *fixture) {
		var tb table
		l := tb.loader(f.T, f.cached)
		getRows(f.ctx, f.T, l, 1, 2, 3)
		getRows(f.ctx, f.T, l, 1, 2, 3)
		require.Zero(f.T, f.sent(func() { getRows(f.ctx, f.T, l, 1, 2, 3) }))
		require.NoError(f.T, l.Invalidate(f.ctx, 2))
		getRows(f.ctx, f.T, l, 1, 2, 3)
		require.Equal(f.T, [][]int{{1, 2, 3}, {2}}, tb.queries)
	})
}

func TestLoaderGivesValuesAndAbsentIDsTheirOwnTimes(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ttls := func(change func(*loaderOptions), ids ...int) (all []time.Duration) {
			l := new(table).loader(c.T, c.Client, change)
			require.NoError(c.T, l.Invalidate(c.Context(), ids...))
			getRows(c.Context(), c.T, l, ids...)
			for _, id := range ids {
				all = append(all, c.Client.PTTL(c.Context(), rowKey(id)).Val())
			}
			return all
		}
		const forever, gone = -1, -2
		require.Equal(c.T, []time.Duration{time.Hour, time.Minute}, ttls(func(o *loaderOptions) { o.Jitter = -1 }, 1, -1))
		require.Equal(c.T, []time.Duration{time.Second, time.Second}, ttls(func(o *loaderOptions) { o.Jitter, o.TTL = -1, time.Second }, 1, -1))
		require.Equal(c.T, []time.Duration{forever, time.Minute}, ttls(func(o *loaderOptions) { o.Jitter, o.TTL = -1, -1 }, 1, -1))
		require.Equal(c.T, []time.Duration{time.Hour, gone}, ttls(func(o *loaderOptions) { o.Jitter, o.AbsentTTL = -1, -1 }, 1, -1))
		spread := ttls(func(*loaderOptions) {}, upTo(100)...)
		require.WithinRange(c.T, time.Time{}.Add(slices.Min(spread)), time.Time{}.Add(54*time.Minute), time.Time{}.Add(56*time.Minute))
		require.WithinRange(c.T, time.Time{}.Add(slices.Max(spread)), time.Time{}.Add(58*time.Minute), time.Time{}.Add(time.Hour))
	})
}

// The loads take much longer than CacheWait and than the life of a lock.
func TestOverlappingCallsLoadEachKeyOnceInAnyOrder(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		c.SetLatency(time.Millisecond)
		tb := table{takes: 10 * time.Second}
		for process := range 3 {
			l := tb.loader(c.T, c.Connect(), mode)
			for caller := range 4 {
				ids := upTo(30)[2*(3*caller+process):][:8]
				if caller%2 == 1 {
					slices.Reverse(ids)
				}
				c.Callers.Go(func() {
					for _, r := range getRows(c.Context(), c.T, l, ids...) {
						assert.NoError(c.T, r.CacheErr)
						assert.False(c.T, r.Hit)
					}
				})
			}
		}
		require.Less(c.T, timeOf(c.Callers.Wait), 11*time.Second, "all loads run at the same time")
		require.Equal(c.T, upTo(30), tb.rows())
	})
}

func TestCancelledCallerDoesNotFailThoseWhoWait(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		tb := table{takes: time.Second}
		here, there := tb.loader(c.T, c.Client), tb.loader(c.T, c.Connect())
		c.Callers.Go(func() {
			_, err := here.Get(c.Within(500*time.Millisecond), []int{1, 2})
			assert.ErrorIs(c.T, err, context.DeadlineExceeded)
		})
		pass(time.Millisecond)
		c.Callers.Go(func() { getRows(c.Context(), c.T, here, 1) })
		c.Callers.Go(func() { getRows(c.Context(), c.T, there, 2) })
		require.Less(c.T, timeOf(c.Callers.Wait), 1700*time.Millisecond, "nobody waits until a lock expires")
		require.Equal(c.T, []int{1, 1, 2, 2}, tb.rows())
	})
}

func TestInvalidateDiscardsARunningLoadAndAMark(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		var rows map[int]int
		var l *loader
		l = new(table).loader(c.T, c.Client, longWait, func(o *loaderOptions) {
			o.Load = func(context.Context, []int) (map[int]int, error) {
				old := rows
				if rows = map[int]int{1: 10, 2: 20}; len(old) == 1 {
					return old, l.Invalidate(ctx, 1, 2)
				}
				return rows, nil
			}
		})
		var results [2][]loaded
		withinALockLife(c, func() {
			rows = map[int]int{1: 1}
			for i := range results {
				var err error
				results[i], err = l.Get(ctx, []int{1, 2, 3})
				require.NoError(c.T, err)
			}
		})
		require.Equal(c.T, [2][]loaded{{{Value: 1, OK: true}, {}, {}}, {{Value: 10, OK: true}, {Value: 20, OK: true}, {Hit: true}}}, results)
		require.NoError(c.T, l.Invalidate(ctx, 3))
		getRows(ctx, c.T, new(table).loader(c.T, c.Client, longWait), 3)
	})
}

func TestFailedLoadReleasesItsKeysAndKeepsTheHits(t *testing.T) {
	down := errors.New("down")
	for want, load := range map[string]func() error{"down": func() error { return down }, "panic while loading: bug": func() error { panic("bug") }} {
		harness.Embedded(t, func(c *harness.Cluster) {
			good := new(table).loader(c.T, c.Client)
			getRows(c.Context(), c.T, good, 1)
			bad := new(table).loader(c.T, c.Client, func(o *loaderOptions) {
				o.Load = func(context.Context, []int) (map[int]int, error) { return map[int]int{2: 5}, load() }
			})
			results, err := bad.Get(c.Context(), []int{1, 2, 3})
			require.ErrorContains(c.T, err, "load: 2 of 3 keys failed; position 1: "+want)
			require.Equal(c.T, want == "down", errors.Is(err, down))
			require.Equal(c.T, loaded{Value: 10, OK: true, Hit: true}, results[0])
			require.ErrorContains(c.T, results[2].Err, want)
			require.Zero(c.T, timeOf(func() { getRows(c.Context(), c.T, good, 2, 3) }))
		})
	}
}

// noZero is a codec that cannot decode all that it encodes.
type noZero struct{ batch.JSONCodec[float64] }

func (c noZero) Decode(data string, value *float64) error {
	if data == "0" {
		return errors.New("zero")
	}
	return c.JSONCodec.Decode(data, value)
}

func TestBadValueOrKeyFailsOnlyItsID(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.Set(ctx, rowKey(0), "{", 0).Err())
		require.NoError(c.T, c.Client.HSet(ctx, rowKey(1), "a", "b").Err())
		require.NoError(c.T, c.Client.RPush(ctx, rowKey(2), "a").Err())
		l, err := slotmesh.NewLoader(c.Client, slotmesh.LoaderOptions[int, float64]{
			Key: rowKey, TTL: time.Hour, CacheWait: harness.Timeout, Codec: noZero{}, Logger: slog.New(slog.DiscardHandler),
			Load: func(context.Context, []int) (map[int]float64, error) {
				return map[int]float64{0: 0, 3: math.NaN(), 4: 4}, nil
			},
		})
		require.NoError(c.T, err)
		results, err := l.Get(ctx, upTo(5))
		require.ErrorContains(c.T, err, "4 of 5 keys failed")
		for id, want := range []string{"decode value", "WRONGTYPE", "WRONGTYPE", "encode value"} {
			require.ErrorContains(c.T, results[id].Err, want)
		}
		require.Equal(c.T, slotmesh.Loaded[float64]{Value: 4, OK: true}, results[4])
		require.Equal(c.T, map[string]string{"a": "b"}, c.Client.HGetAll(ctx, rowKey(1)).Val())
		require.Zero(c.T, c.Client.Exists(ctx, rowKey(3)).Val(), "the lock is released")
	})
}

func TestHeavy_FailedShardIsBypassedAfterAShortWait(t *testing.T) {
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				var tb table
				l := tb.loader(c.T, c.Client)
				strict := tb.loader(c.T, c.Client, func(o *loaderOptions) { o.RequireCache = true })
				getRows(c.Context(), c.T, l, 0, 1)
				require.NoError(c.T, outage.Begin(c, c.Masters()[0]))

				var results []loaded
				require.LessOrEqual(c.T, timeOf(func() { results = getRows(c.Context(), c.T, l, 0, 1, 2) }), 250*time.Millisecond)
				require.Error(c.T, results[0].CacheErr)
				require.Equal(c.T, []loaded{{Value: 10, OK: true, Hit: true}, {Value: 20, OK: true}}, results[1:])
				require.Equal(c.T, routing.LoaderStats{Hits: 1, Misses: 4, Loads: 4, UncachedLoads: 1}, c.Client.Stats().Loader)
				getRows(c.Within(20*time.Millisecond), c.T, l, 0, 1, 2)
				pass(time.Second)
				require.LessOrEqual(c.T, timeOf(func() { getRows(c.Context(), c.T, l, 0) }), 50*time.Millisecond, "the shard is known to be down")

				results, err := strict.Get(c.Context(), []int{0, 1})
				require.ErrorContains(c.T, err, "1 of 2 keys failed")
				require.ErrorContains(c.T, results[0].Err, "RequireCache")
				require.True(c.T, results[1].OK)
				require.Equal(c.T, []int{0, 0, 0, 0, 1, 2}, tb.rows())
				_, err = c.Client.GetOrLoad(c.Context(), rowKey(0), time.Hour, new(database).query(1, "v", nil))
				require.Error(c.T, err)

				require.NoError(c.T, outage.End(c, c.Masters()[0]))
				c.Eventually("a hit", func() bool { return getRows(c.Context(), c.T, l, 0)[0].Hit })
			})
		})
	}
}

func TestLoadsWithoutTheCacheAreBoundedAndShared(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb := table{takes: time.Second}
		l := tb.loader(c.T, c.Client, mode, func(o *loaderOptions) { o.MaxUncachedLoads = 2 })
		require.NoError(c.T, c.Kill(c.Masters()[0]))
		for caller := range 100 {
			c.Callers.Go(func() { getRows(c.Context(), c.T, l, caller%10*3) })
		}
		pass(500 * time.Millisecond)
		_, err := l.Get(c.Within(200*time.Millisecond), []int{300})
		require.ErrorContains(c.T, err, "MaxUncachedLoads")
		require.Equal(c.T, time.Second, timeOf(func() { getRows(c.Context(), c.T, l, 1) }), "a healthy shard needs no turn")
		c.Callers.Wait()
		require.Equal(c.T, 2+1, tb.most)
		require.LessOrEqual(c.T, len(tb.rows()), 20+1, "for each key, one load and one for those that came during it")
	})
}

// The shard answers reads, but delays a script beyond CacheWait. The call must not wait, except that the script gets its
// WriteGrace like any write. No lock may stay behind.
func TestSlowScriptNeitherHoldsUpTheCallNorLeavesALock(t *testing.T) {
	for name, test := range map[string]struct {
		script, wantType string
		client           func(*slotmesh.Options)
		takes            time.Duration
	}{
		"lock":                     {"lock", "none", nil, 351 * time.Millisecond},
		"lock without WriteGrace":  {"lock", "none", harness.NoWriteGrace, 251 * time.Millisecond},
		"store":                    {"store", "string", nil, 351 * time.Millisecond},
		"store without WriteGrace": {"store", "string", harness.NoWriteGrace, 251 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Client: test.client}.Embedded(t, func(c *harness.Cluster) {
				tb := table{takes: time.Millisecond}
				l := tb.loader(c.T, c.Client)
				c.OpenConnections(c.Client)
				slow := clustertest.Fault{Match: clustertest.Selector{Command: "eval"}, Delay: 600 * time.Millisecond}
				if test.script == "store" {
					time.AfterFunc(time.Microsecond, func() { c.Faults.Fault(slow) })
				} else {
					c.Faults.Fault(slow)
				}
				require.Equal(c.T, test.takes, timeOf(func() { require.Error(c.T, getRows(c.Context(), c.T, l, 1)[0].CacheErr) }))
				pass(time.Second)
				require.Equal(c.T, test.wantType, c.Client.Type(c.Context(), rowKey(1)).Val())
			})
		})
	}
}

func TestFullShardIsBypassedButAClosedClientIsReported(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := new(table).loader(c.T, c.Client)
		c.AnswerAll(clustertest.Selector{Command: "eval"}, "OOM command not allowed when used memory > 'maxmemory'.")
		require.ErrorContains(c.T, getRows(c.Context(), c.T, l, 1)[0].CacheErr, "OOM")
		require.NoError(c.T, c.Client.Close())
		_, err := l.Get(c.Context(), []int{1})
		require.ErrorIs(c.T, err, slotmesh.ErrClosed)
	})
}

func TestFailedStoreIsReportedWithTheValue(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var tb table
		l := tb.loader(c.T, c.Client, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				c.AnswerAll(clustertest.Selector{Command: "eval", Key: rowKey(1)}, "OOM command not allowed when used memory > 'maxmemory'.")
				return tb.load(ctx, ids)
			}
		})
		results := getRows(c.Context(), c.T, l, 1, 2)
		require.ErrorContains(c.T, results[0].CacheErr, "OOM")
		require.NoError(c.T, results[1].CacheErr)
	})
}

func TestMissingPermissionIsReportedAndNotBypassed(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		for _, refused := range []string{"eval", "hget", "hset", "set", "hdel"} {
			for _, addr := range c.Masters() {
				c.MustDo(addr, "acl", "setuser", "loader", "reset", "on", ">secret", "~*", "+@all", "-"+refused)
				defer c.MustDo(addr, "acl", "deluser", "loader")
			}
			var tb table
			client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = "loader", "secret" })
			var err error
			withinALockLife(c, func() { _, err = tb.loader(c.T, client, longWait).Get(c.Context(), []int{1, -1}) })
			require.Error(c.T, err, refused)
			require.NotContains(c.T, err.Error(), "WRONGTYPE", refused)
			require.Equal(c.T, refused == "set" || refused == "hdel", len(tb.queries) > 0, "only the store needs SET and HDEL")
			require.NoError(c.T, c.Client.Del(c.Context(), rowKey(1), rowKey(-1)).Err())
		}
	})
}

func TestKeysOfOneMigratingSlotStayCached(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var tb table
		slot := c.NewSlot()
		l := tb.loader(c.T, c.Client, func(o *loaderOptions) {
			o.Key = func(id int) string { return harness.KeyIn(slot, strconv.Itoa(id)) }
		})
		getRows(c.Context(), c.T, l, -1, 1, 2)
		c.OpenSlot(slot, 1)
		getRows(c.Context(), c.T, l, -1, 1, 2, 3)
		getRows(c.Context(), c.T, l, -1, 1, 2, 3)
		require.Equal(c.T, []int{-1, 1, 2, 3}, tb.rows())
	})
}

// firstAcquireScript is the script with which GetOrLoad took its lock before there were marks for absent IDs.
const firstAcquireScript = `local holder = redis.pcall('hget', KEYS[1], 'slotmesh:loading')
if type(holder) == 'string' then
	return 0
elseif redis.call('exists', KEYS[1]) == 1 then
	return redis.pcall('get', KEYS[1])
end
redis.call('hset', KEYS[1], 'slotmesh:loading', ARGV[1])
local done = redis.pcall('pexpire', KEYS[1], ARGV[2])
if done ~= 1 then redis.call('del', KEYS[1]) end
return done`

func TestOlderReleasesShareLocksAndTakeNoMarkForAValue(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		oldAcquire := func(id int) *redis.Cmd {
			return c.Client.Eval(ctx, firstAcquireScript, []string{rowKey(id)}, "old", 60_000)
		}
		var tb *table
		var duringLoad any
		l := new(table).loader(c.T, c.Client, longWait, func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				duringLoad = oldAcquire(2).Val()
				assert.NoError(c.T, c.Client.Set(ctx, rowKey(1), "10", 0).Err()) // the old release stores its value
				return tb.load(ctx, ids)
			}
		})
		withinALockLife(c, func() {
			tb = new(table)
			require.EqualValues(c.T, 1, oldAcquire(1).Val())
			getRows(ctx, c.T, l, 1, 2, -1)
		})
		require.Equal(c.T, int64(0), duringLoad, "the old release waits for the new one")
		require.Equal(c.T, []int{-1, 2}, tb.rows(), "the new release waits for the old one")
		require.Equal(c.T, "20", oldAcquire(2).Val())
		require.ErrorContains(c.T, c.Client.Get(ctx, rowKey(-1)).Err(), "WRONGTYPE")
		require.ErrorContains(c.T, oldAcquire(-1).Err(), "WRONGTYPE")

		withinALockLife(c, func() {
			getRows(ctx, c.T, new(table).loader(c.T, c.Client, longWait), -1)
			value, err := c.Client.GetOrLoad(ctx, rowKey(-1), 0, new(database).query(1, "v", nil))
			require.NoError(c.T, err)
			require.Equal(c.T, "v", value)
		})
		require.Equal(c.T, "v", c.Value(rowKey(-1)), "today's GetOrLoad replaces a mark")
	})
}

func TestShutdownLetsALoaderStore(t *testing.T) {
	inBothModes(t, func(c *harness.Cluster, mode func(*loaderOptions)) {
		tb, client := table{takes: time.Second}, c.Connect()
		c.Callers.Go(func() { getRows(c.Context(), c.T, tb.loader(c.T, client, mode), 1, 2) })
		pass(time.Millisecond)
		require.NoError(c.T, client.Drain(c.Context()))
		require.Equal(c.T, "20", c.Value(rowKey(2)))
	})
}

func TestGetOneGetMapAndTTLOf(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		l := new(table).loader(c.T, c.Client, func(o *loaderOptions) {
			o.Jitter, o.TTLOf = -1, func(_, value int) time.Duration { return time.Duration(value) * time.Minute }
		})
		values, err := l.GetMap(ctx, []int{-1, 0, 1, 1, 7})
		require.NoError(c.T, err)
		require.Equal(c.T, map[int]int{0: 0, 1: 10, 7: 70}, values)
		for id, want := range map[int]time.Duration{0: -2, 1: 10 * time.Minute, 7: time.Hour} {
			require.Equal(c.T, want, c.Client.PTTL(ctx, rowKey(id)).Val(), "ID %d", id)
		}

		require.NoError(c.T, c.Client.RPush(ctx, rowKey(2), "a").Err())
		for id, want := range map[int][]any{1: {10, true, false}, -1: {0, false, false}, 2: {0, false, true}} {
			value, ok, err := l.GetOne(ctx, id)
			require.Equal(c.T, want, []any{value, ok, err != nil}, "ID %d", id)
		}
		values, err = l.GetMap(ctx, []int{1, 2})
		require.ErrorContains(c.T, err, "1 of 2 keys failed")
		require.Equal(c.T, map[int]int{1: 10}, values)
	})
}

func TestLoaderNamesABadOption(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for want, change := range map[string]func(*loaderOptions){
			"no LoaderOptions.Key":                  func(o *loaderOptions) { o.Key = nil },
			"no LoaderOptions.Load":                 func(o *loaderOptions) { o.Load = nil },
			"bad LoaderOptions.TTL 0s":              func(o *loaderOptions) { o.TTL = 0 },
			"bad LoaderOptions.AbsentTTL 60ns":      func(o *loaderOptions) { o.AbsentTTL = 60 },
			"bad LoaderOptions.CacheWait -1ns":      func(o *loaderOptions) { o.CacheWait = -1 },
			"bad LoaderOptions.LoadTimeout 5ns":     func(o *loaderOptions) { o.LoadTimeout = 5 },
			"bad LoaderOptions.StaleTTL -1ns":       func(o *loaderOptions) { o.StaleTTL = -1 },
			"StaleTTL needs LoadTimeout":            func(o *loaderOptions) { o.StaleTTL = time.Hour },
			"StaleTTL needs a TTL":                  func(o *loaderOptions) { o.StaleTTL, o.LoadTimeout, o.TTL = time.Hour, time.Second, -1 },
			"bad LoaderOptions.MaxLoads -1":         func(o *loaderOptions) { o.MaxLoads = -1 },
			"bad LoaderOptions.Jitter 10":           func(o *loaderOptions) { o.Jitter = 10 },
			"bad LoaderOptions.MaxUncachedLoads -1": func(o *loaderOptions) { o.MaxUncachedLoads = -1 },
		} {
			o := loaderOptions{Key: rowKey, Load: new(table).load, TTL: time.Hour}
			change(&o)
			_, err := slotmesh.NewLoader(c.Client, o)
			require.ErrorContains(c.T, err, want)
		}
	})
}
