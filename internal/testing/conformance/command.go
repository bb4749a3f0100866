//go:build integration

package conformance

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// testCommands runs one command of each kind that the client handles in a special way.
func testCommands(t *testing.T, c Cluster) {
	t.Run("replies are decoded as in go-redis", func(t *testing.T) {
		for _, protocol := range []int{2, 3} {
			client, _ := connect(t, c, func(o *slotmesh.Options) { o.Protocol = protocol })
			ctx := testContext(t)
			key := keysIn(t, uint16(4000+protocol), 4)
			require.NoError(t, client.Del(ctx, key...).Err())
			require.NoError(t, client.HSet(ctx, key[0], "f", "v", "g", "w").Err())
			require.Equal(t, map[string]string{"f": "v", "g": "w"}, client.HGetAll(ctx, key[0]).Val())
			require.NoError(t, client.ZAdd(ctx, key[1], redis.Z{Score: 1.5, Member: "m"}).Err())
			require.Equal(t, []redis.Z{{Score: 1.5, Member: "m"}}, client.ZRangeWithScores(ctx, key[1], 0, -1).Val())
			id := client.XAdd(ctx, &redis.XAddArgs{Stream: key[2], Values: []string{"a", "b"}}).Val()
			require.Equal(t, []redis.XMessage{{ID: id, Values: map[string]any{"a": "b"}}}, client.XRange(ctx, key[2], "-", "+").Val())
			require.Equal(t, redis.Nil, client.Get(ctx, key[3]).Err())
			require.True(t, redis.HasErrorPrefix(client.Get(ctx, key[0]).Err(), "WRONGTYPE"))
			_, isReply := client.Get(ctx, key[0]).Err().(redis.Error)
			require.True(t, isReply, "error replies are not wrapped")
			fields := slices.Collect(client.HScan(ctx, key[0], 0, "", 0).Iterator().Vals(ctx))
			require.Len(t, fields, 4)
			require.Equal(t, "PONG", client.Ping(ctx).Val())
		}
	})

	t.Run("commands with keys in unusual positions reach the right node", func(t *testing.T) {
		client, rec := connect(t, c)
		ctx := testContext(t)
		for slot := uint16(0); slot < hashtag.Slots; slot += 1777 {
			key := keysIn(t, slot, 3)
			require.NoError(t, client.Del(ctx, key...).Err())
			require.EqualValues(t, 1, client.Eval(ctx, "return redis.call('INCR', KEYS[1])", key[:1], "x").Val())
			require.NoError(t, client.ZAdd(ctx, key[1], redis.Z{Score: 1, Member: "m"}).Err())
			require.NoError(t, client.ZUnionStore(ctx, key[2], &redis.ZStore{Keys: key[1:2]}).Err())
			require.NoError(t, client.XGroupCreateMkStream(ctx, key[0]+"s", "g", "$").Err())
			require.NoError(t, client.Del(ctx, key[0]+"s").Err())
			require.NoError(t, client.ObjectEncoding(ctx, key[2]).Err())
			require.NoError(t, client.MemoryUsage(ctx, key[2]).Err())
			require.EqualValues(t, 3, client.Exists(ctx, key...).Val())
			require.GreaterOrEqual(t, client.ClusterCountKeysInSlot(ctx, int(slot)).Val(), int64(3))
		}
		require.Empty(t, rec.take(), "no command was redirected")
	})

	t.Run("a blocking command may exceed the read timeout and does not delay others", func(t *testing.T) {
		client, _ := connect(t, c, func(o *slotmesh.Options) { o.ReadTimeout = time.Second })
		ctx := testContext(t)
		key := keysIn(t, 4010, 2)
		require.NoError(t, client.Del(ctx, key...).Err())
		var popped sync.WaitGroup
		results := make([][]string, 40)
		for i := range results {
			popped.Go(func() { results[i] = client.BLPop(ctx, 0, key[0]).Val() })
		}
		require.Eventually(t, func() bool { return countBlocked(t, c, 4010) == len(results) }, suiteTimeout, pollEvery)
		require.NoError(t, client.Set(ctx, key[1], "x", 0).Err())
		timedOut := client.Do(ctx, "BLPOP", key[1]+"none", "1.5")
		require.Equal(t, redis.Nil, timedOut.Err(), "the timeout of the command, not of the client")
		for range results {
			require.NoError(t, client.RPush(ctx, key[0], "v").Err())
		}
		popped.Wait()
		for _, r := range results {
			require.Equal(t, []string{key[0], "v"}, r)
		}
	})

	t.Run("after a broken connection a write is unknown and a read is repeated", func(t *testing.T) {
		client, _ := connect(t, c, func(o *slotmesh.Options) { o.ReadTimeout = time.Second; o.Retry.MaxRetries = 50 })
		ctx := testContext(t)
		key := keysIn(t, 4020, 1)[0]
		require.NoError(t, client.Set(ctx, key, "1", 0).Err())
		addr, err := c.Owner(ctx, 4020)
		require.NoError(t, err)
		require.NoError(t, c.Pause(addr))
		err = client.Incr(ctx, key).Err()
		require.NoError(t, c.Resume(addr))
		var failed *slotmesh.Error
		require.ErrorAs(t, err, &failed)
		require.Equal(t, routing.Unknown, failed.Outcome)
		require.Equal(t, addr, failed.Addr)
		require.Equal(t, 4020, failed.Slot)
		require.Equal(t, 1, failed.Attempts, "not repeated")
		require.False(t, slotmesh.SafeToRetry(err))
		require.NoError(t, client.Get(ctx, key).Err())
	})

	t.Run("a blocking command fails in time if the node stops answering", func(t *testing.T) {
		client, _ := connect(t, c, func(o *slotmesh.Options) { o.ReadTimeout = time.Second })
		ctx := testContext(t)
		key := keysIn(t, 4030, 1)[0]
		addr, err := c.Owner(ctx, 4030)
		require.NoError(t, err)
		require.Equal(t, redis.Nil, client.Do(ctx, "BLPOP", key, "0.01").Err()) // opens the connection for blocking commands
		require.NoError(t, c.Pause(addr))
		// The node is paused, so BLPOP gets no reply. As in go-redis, the call must fail after the BLPOP timeout
		// plus ten seconds.
		start := time.Now()
		err = client.BLPop(ctx, time.Second, key).Err()
		took := time.Since(start)
		require.NoError(t, c.Resume(addr))
		require.Error(t, err)
		require.NotEqual(t, redis.Nil, err)
		require.GreaterOrEqual(t, took, 11*time.Second)
		require.Less(t, took, 18*time.Second)
	})

	t.Run("hooks see the commands of the caller", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		var log []string
		client.AddHook(hook{"outer", &log})
		client.AddHook(hook{"inner", &log})
		require.NoError(t, client.MSet(ctx, keysAcrossSlots(t, 1)[0], 1, keysAcrossSlots(t, 2)[1], 2).Err())
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.Ping(ctx)
			p.Echo(ctx, "x")
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, []string{"outer mset", "inner mset", "outer ping echo", "inner ping echo"}, log)
	})
}

// countBlocked returns the number of blocked clients at the owner of slot.
func countBlocked(t *testing.T, c Cluster, slot uint16) int {
	addr, err := c.Owner(testContext(t), slot)
	require.NoError(t, err)
	info, err := c.Do(testContext(t), addr, "info", "clients")
	require.NoError(t, err)
	return infoInt(info.(string), "blocked_clients")
}

type hook struct {
	name string
	log  *[]string
}

func (h hook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h hook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		*h.log = append(*h.log, h.name+" "+cmd.Name())
		return next(ctx, cmd)
	}
}

func (h hook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		line := h.name
		for _, cmd := range cmds {
			line += " " + cmd.Name()
		}
		*h.log = append(*h.log, line)
		return next(ctx, cmds)
	}
}
