//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A database is a fake of a slow database. It counts the queries that it receives.
type database struct{ queries atomic.Int64 }

func (db *database) query(takes time.Duration, value string, err error) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		db.queries.Add(1)
		select {
		case <-time.After(takes):
			return value, err
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// load calls GetOrLoad for the key "k", and returns the value or the text of the error.
func load(ctx context.Context, c *slotmesh.Client, query func(context.Context) (string, error)) string {
	return text(redis.NewStringResult(c.GetOrLoad(ctx, "k", time.Hour, query)))
}

func TestAllProcessesLoadOnce(t *testing.T) {
	embedded(t, func(f *fixture) {
		var db database
		for _, client := range []*slotmesh.Client{f.cached, f.Client, newFixture(f.Cluster).cached} {
			for range 20 {
				f.Callers.Go(func() { assert.Equal(f.T, "v", load(f.ctx, client, db.query(10*time.Second, "v", nil))) })
			}
		}
		f.Callers.Wait()
		require.EqualValues(f.T, 1, db.queries.Load())
		require.Equal(f.T, "v", load(f.ctx, f.cached, db.query(1, "", nil)))
		require.Zero(f.T, f.sent(func() { load(f.ctx, f.cached, db.query(1, "", nil)) }))
	})
}

func TestLockDiesWithItsHolder(t *testing.T) {
	embedded(t, func(f *fixture) {
		var db database
		f.Callers.Go(func() { load(f.ctx, f.Client, db.query(10*time.Second, "dead", nil)) })
		pass(time.Second)
		require.NoError(f.T, f.Client.Close())
		require.Contains(f.T, load(f.Within(time.Second), f.cached, db.query(1, "early", nil)), "deadline exceeded")
		require.Equal(f.T, "v", load(f.Within(2*time.Second), f.cached, db.query(1, "v", nil)))
	})
}

func TestFrequentDeletesStarveNoCaller(t *testing.T) {
	embedded(t, func(f *fixture) {
		var db database
		ctx := f.Within(6 * time.Second)
		for range 50 {
			f.Callers.Go(func() { assert.Equal(f.T, "v", load(ctx, f.cached, db.query(2*time.Second, "v", nil))) })
		}
		for range 15 {
			pass(400 * time.Millisecond)
			require.NoError(f.T, f.Client.Del(f.ctx, "k").Err())
		}
		f.Callers.Wait()
		require.LessOrEqual(f.T, db.queries.Load(), int64(2), "one query, and one for the callers that came during it")
	})
}

func TestDeleteDiscardsARunningLoad(t *testing.T) {
	for takes, err := range map[time.Duration]error{100 * time.Millisecond: nil, 200 * time.Millisecond: errors.New("old"), time.Minute: nil} {
		embedded(t, func(f *fixture) {
			var db database
			f.Callers.Go(func() { assert.Equal(f.T, "old", load(f.ctx, f.cached, db.query(takes, "old", err))) })
			pass(time.Millisecond)
			require.NoError(f.T, f.cached.Del(f.ctx, "k").Err())
			require.Equal(f.T, "new", load(f.Within(time.Second), f.cached, db.query(1, "new", nil)))
			f.Callers.Wait()
			require.Equal(f.T, "new", f.Value("k"))
		})
	}
}

func TestCallerThatGivesUpLeavesNoLock(t *testing.T) {
	embedded(t, func(f *fixture) {
		f.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "eval"}, Delay: 20 * time.Millisecond})
		require.Contains(f.T, load(f.Within(10*time.Millisecond), f.cached, new(database).query(1, "v", nil)), "deadline")
		pass(50 * time.Millisecond)
		require.Equal(f.T, missing, f.get("k"))
	})
}

func TestLockIsReleasedOnlyIfItsScriptMayHaveRun(t *testing.T) {
	for reply, want := range map[string]int{
		"NOPERM this user has no permissions to run the 'eval' command":                               1,
		"ERR failed in the middle of the script":                                                      2,
		"NOPERM this user has no permissions to run the 'del' command script: 1a, on @user_script:9.": 2,
	} {
		embedded(t, func(f *fixture) {
			f.AnswerAll(clustertest.Selector{Command: "eval"}, reply)
			f.warm("k")
			require.Equal(f.T, want, f.sent(func() { require.NotEqual(f.T, "v", load(f.ctx, f.cached, new(database).query(1, "v", nil))) }), reply)
		})
	}
}

// GetOrLoad must not retry the script that takes the lock, even if the context is marked as idempotent. The retry
// would find the lock that the first attempt has taken, and would wait until that lock expires. If the first attempt
// is delayed, it could even recreate a lock that a DEL has revoked.
func TestLockIsNotRequestedTwiceWithAnIdempotentContext(t *testing.T) {
	embedded(t, func(f *fixture) {
		var db database
		f.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "eval"}, Kind: clustertest.ResetReply})
		_, err := f.cached.GetOrLoad(slotmesh.Idempotent(f.ctx), "k", time.Hour, db.query(1, "v", nil))
		require.Error(f.T, err)
		require.Zero(f.T, db.queries.Load())
		require.Equal(f.T, missing, f.get("k"), "the lock is released")
	})
}

func TestCallersShareAnErrorButNotADeadline(t *testing.T) {
	embedded(t, func(f *fixture) {
		var db database
		short := f.Within(time.Second)
		f.Callers.Go(func() { assert.Contains(f.T, load(short, f.cached, db.query(time.Hour, "", nil)), "deadline") })
		pass(time.Millisecond)
		start := time.Now()
		for range 10 {
			f.Callers.Go(func() {
				assert.Equal(f.T, "down", load(f.ctx, f.cached, db.query(time.Second, "", errors.New("down"))))
			})
		}
		f.Callers.Wait()
		require.EqualValues(f.T, 2, db.queries.Load())
		require.Less(f.T, time.Since(start), 2100*time.Millisecond, "the first caller has released the lock")
		require.Panics(f.T, func() { load(f.ctx, f.cached, func(context.Context) (string, error) { panic("bug") }) })
		require.Equal(f.T, missing, f.get("k"))
		require.Equal(f.T, "v", load(f.ctx, f.cached, db.query(1, "v", nil)))
	})
}

func TestGetOrLoadStoresValuesAndKeepsOtherData(t *testing.T) {
	everywhere(t, func(f *fixture) {
		query := new(database).query(1, "", nil)
		for key, ttl := range map[string]time.Duration{"expires": time.Hour, "stays": 0} {
			f.Eventually("the value is stored", func() bool {
				_, err := f.cached.GetOrLoad(f.ctx, key, ttl, query)
				return err == nil && f.get(key) == ""
			})
			require.InDelta(f.T, ttl, f.Client.TTL(f.ctx, key).Val(), float64(harness.Timeout))
		}
		for _, write := range []string{"hset", "rpush"} {
			require.NoError(f.T, f.Client.Do(f.ctx, write, "k", "a", "b").Err())
			require.Contains(f.T, load(f.ctx, f.cached, query), "WRONGTYPE")
			require.EqualValues(f.T, 1, f.Client.Del(f.ctx, "k").Val())
		}
		_, err := f.cached.GetOrLoad(f.ctx, "k", 60, query)
		require.ErrorContains(f.T, err, "bad ttl 60ns")
		require.Contains(f.T, load(f.ctx, f.cached, nil), "needs a function")
	})
}

// Two callers want the same missing key. One loads the value from the database, and the other waits for it. Shutdown
// must let the first caller store the value, and let the second caller read it.
func TestShutdownLetsALoadFinish(t *testing.T) {
	embedded(t, func(f *fixture) {
		var db database
		for range 2 {
			f.Callers.Go(func() { assert.Equal(f.T, "v", load(f.ctx, f.cached, db.query(2*time.Second, "v", nil))) })
		}
		pass(time.Second)
		require.NoError(f.T, f.cached.Drain(f.ctx))
		f.Callers.Wait()
		require.Equal(f.T, "v", text(f.Client.Get(f.ctx, "k")))
		require.EqualValues(f.T, 1, db.queries.Load())
	})
}
