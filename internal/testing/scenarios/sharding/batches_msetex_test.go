//go:build integration

package sharding_test

import (
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMSetEXAcrossSlotsGivesEachKeyItsValueAndExpiry(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		keys := []string{harness.KeyOn(1, "a"), harness.KeyOn(1, "b"), harness.KeyOn(2, "c"), harness.KeyIn(slot, "moved")}
		_, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		later := time.Now().Add(time.Hour)
		for _, expiry := range []redis.ExpirationOption{
			{Mode: redis.EX, Value: 3600}, {Mode: redis.KEEPTTL}, {Mode: redis.PX, Value: 3_600_000},
			{Mode: redis.EXAT, Value: later.Unix()}, {Mode: redis.PXAT, Value: later.UnixMilli()},
		} {
			mode := string(expiry.Mode)
			n, err := c.Client.MSetEX(ctx, redis.MSetEXArgs{Expiration: &expiry},
				keys[0], "overwritten", keys[1], "nx", keys[2], 3, keys[3], mode, keys[0], "last").Result()
			require.NoError(c.T, err, mode)
			require.EqualValues(c.T, 1, n)
			require.Equal(c.T, []any{"last", "nx", "3", mode}, c.Client.MGet(ctx, keys...).Val())
			for _, key := range keys {
				require.InDelta(c.T, time.Hour, c.Client.TTL(ctx, key).Val(), float64(2*harness.Timeout), mode)
			}
		}

		pipe := c.Client.Pipeline()
		set := pipe.Do(ctx, "MSETEX", 2, keys[0], "x", keys[2], "y")
		ttl := pipe.TTL(ctx, keys[2])
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		require.Equal(c.T, int64(1), set.Val())
		require.EqualValues(c.T, -1, ttl.Val())

		require.ErrorIs(c.T, c.Client.Do(ctx, "msetex", 2, keys[0], "x", keys[2], "y", "get").Err(), slotmesh.ErrCrossSlot)
		require.ErrorContains(c.T, c.Client.Do(ctx, "msetex", 2, keys[0], "x", keys[2], "y", "ex", 0).Err(), "invalid expire time")
	})
}

func TestMSetEXAcrossSlotsNamesItsFailedKeys(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		written, failed := harness.KeyOn(0, "k"), harness.KeyOn(1, "k")
		require.NoError(c.T, c.Kill(c.Masters()[1]))
		n, err := c.Client.MSetEX(slotmesh.WithMaxWait(c.Context(), 0), redis.MSetEXArgs{}, written, "v", failed, "v").Result()
		require.Zero(c.T, n)
		var partial *batch.PartialError
		require.ErrorAs(c.T, err, &partial)
		require.Len(c.T, partial.Failed, 1)
		require.Equal(c.T, failed, partial.Failed[0].Key)
		require.Equal(c.T, "v", c.Value(written))
	})
}

func TestMSetEXInOneSlotWorksOnEachServer(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		a, b := harness.KeyIn(slot, "a"), harness.KeyIn(slot, "b")
		hour := redis.MSetEXArgs{Expiration: &redis.ExpirationOption{Mode: redis.EX, Value: 3600}}
		require.EqualValues(c.T, 1, c.Client.MSetEX(ctx, hour, a, "alone").Val())
		require.Equal(c.T, "alone", c.Value(a))

		pipe := c.Client.Pipeline()
		set, values, ttl := pipe.MSetEX(ctx, hour, a, "x", b, "y", a, "last"), pipe.MGet(ctx, a, b), pipe.TTL(ctx, b)
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		require.EqualValues(c.T, 1, set.Val())
		require.Equal(c.T, []any{"last", "y"}, values.Val())
		require.InDelta(c.T, time.Hour, ttl.Val(), float64(2*harness.Timeout))
		require.ErrorContains(c.T, c.Client.Do(ctx, "msetex", 2, a, "x", b, "y", "ex", 0).Err(), "invalid expire time")
	})
}

func TestMSetEXInOneSlotFollowsItsSlot(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		_, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		a, b := harness.KeyIn(slot, "a"), harness.KeyIn(slot, "b")
		require.NoError(c.T, c.Client.MSetEX(c.Context(), redis.MSetEXArgs{}, a, 1, b, 2).Err())
		require.Equal(c.T, "2", c.Value(b))
	})
}

func TestMSetEXWithAConditionIsLeftToTheServer(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, onlyNew := c.Context(), redis.MSetEXArgs{Condition: redis.NX}
		require.ErrorContains(c.T, c.Client.MSetEX(ctx, onlyNew, "a", 1).Err(), "unknown command")
		_, err := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error { return p.MSetEX(ctx, onlyNew, "a", 1).Err() })
		require.ErrorContains(c.T, err, "unknown command")
	})
}

func TestMSetEXInOneSlotStaysAtomic(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		transactions := c.CountRequests(clustertest.Selector{Command: "exec"})
		require.NoError(c.T, c.Client.MSetEX(c.Context(), redis.MSetEXArgs{}, "{k}a", 1, "{k}b", 2).Err())
		require.EqualValues(c.T, 1, transactions.Hits())
	})
}

func TestMSetEXInBatchDoFollowsItsSlot(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		_, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		a, b := harness.KeyIn(slot, "a"), harness.KeyIn(slot, "b")
		set, get := redis.NewIntCmd(ctx, "msetex", 2, a, 1, b, 2, "ex", 60), redis.NewStringCmd(ctx, "get", b)
		bad := redis.NewIntCmd(ctx, "msetex", 2, a, 3, b, 4, "ex", 0)
		results, _ := batch.Do(ctx, c.Client, []redis.Cmder{set, bad, get})
		require.NoError(c.T, results.Err(0))
		require.ErrorContains(c.T, results.Err(1), "invalid expire time")
		require.EqualValues(c.T, 2, results.Count())
		require.EqualValues(c.T, 1, set.Val())
		require.Equal(c.T, "2", get.Val())
		require.Equal(c.T, "2", c.Value(b))
	})
}

func TestRefusedMSetEXInOneSlotReturnsTheReply(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.MustDo(c.Masters()[0], "config", "set", "maxmemory", 1)
		a, b := harness.KeyIn(0, "a"), harness.KeyIn(0, "b")
		for _, pairs := range [][]any{{a, 1}, {a, 1, b, 2}} {
			err := c.Client.MSetEX(c.Context(), redis.MSetEXArgs{}, pairs...).Err()
			require.IsType(c.T, c.Client.Set(c.Context(), a, 1, 0).Err(), err)
			require.True(c.T, redis.IsOOMError(err), "%v", err)
			require.Equal(c.T, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
		}
	})
}

// Valkey 9.1.0 runs MSETEX at a master that has given its keys away.
func TestMSetEXWithAConditionFollowsItsKey(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4), realcluster.Valkey(9, 1))
	harness.Real(t, func(c *harness.Cluster) {
		ctx, onlyOld := c.Context(), redis.MSetEXArgs{Condition: redis.XX}
		for name, send := range map[string]func(key string, move func()) any{
			"alone": func(key string, move func()) any {
				move()
				return c.Client.MSetEX(ctx, onlyOld, key, "new").Val()
			},
			"MULTI by hand": func(key string, move func()) any {
				move()
				cmds := commands("multi", "msetex 1 "+key+" new xx", "exec")
				_ = sendThrough(c.Client.Pipeline)(ctx, cmds)
				require.Equal(c.T, []any{int64(1)}, cmds[2].(*redis.Cmd).Val())
				return cmds[1].(*redis.Cmd).Val()
			},
			"in Watch": func(key string, move func()) (n any) {
				require.NoError(c.T, c.Client.Watch(slotmesh.Idempotent(ctx), func(tx *redis.Tx) (err error) {
					move()
					n, err = tx.MSetEX(ctx, onlyOld, key, "new").Result()
					return err
				}, key))
				return n
			},
		} {
			slot := c.NewSlot()
			key := harness.KeyIn(slot, "k")
			require.NoError(c.T, c.Client.Set(ctx, key, "old", 0).Err())
			require.EqualValues(c.T, 1, send(key, sync.OnceFunc(func() { c.OpenSlot(slot, 1) })), name)
			require.Equal(c.T, "new", c.Client.Get(ctx, key).Val(), name)
		}
	})
}

func TestMSetEXOnRedisNeedsNoPermissionForExists(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4))
	harness.Config{Lines: []string{"user writer on >secret ~* +@write +@transaction +cluster|slots"}}.OwnReal(t, func(c *harness.Cluster) {
		ctx := c.Context()
		set := func(via redis.Cmdable) error {
			return via.MSetEX(ctx, redis.MSetEXArgs{Condition: redis.NX}, "a", 1).Err()
		}
		for _, protocol := range []int{2, 3} {
			client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Masters(), Username: "writer", Password: "secret", Protocol: protocol})
			defer client.Close()
			_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { return set(p) })
			require.NoError(c.T, err)
			require.NoError(c.T, client.Watch(ctx, func(tx *redis.Tx) error { return set(tx) }, "a"))
			require.NoError(c.T, set(client))
		}
	})
}
