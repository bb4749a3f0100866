//go:build integration

package sharding_test

import (
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func setAndWait(c *harness.Cluster, exec func(redis.Pipeliner) error, key string, limit time.Duration) (replicas int64, err error) {
	pipe := c.Client.Pipeline()
	set := pipe.Set(c.Context(), key, "v", 0)
	wait := pipe.Do(c.Context(), "wait", 1, limit.Milliseconds())
	if err := exec(pipe); err != nil {
		return 0, err
	}
	require.Equal(c.T, "OK", set.Val())
	return wait.Int64()
}

// WAIT counts the replicas that have received earlier writes. It considers only the writes made on its own
// connection, so the client must send a write and its WAIT on the same connection.
func TestWaitBehindAWriteCountsTheReplicasOfThisWrite(t *testing.T) {
	harness.Config{Replicas: 1}.Real(t, func(c *harness.Cluster) {
		exec := func(pipe redis.Pipeliner) error { _, err := pipe.Exec(c.Context()); return err }
		key := harness.KeyIn(c.NewSlot(), "k")
		n, err := setAndWait(c, exec, key, 4*time.Second)
		require.NoError(c.T, err)
		require.EqualValues(c.T, 1, n)

		replicas := slices.DeleteFunc(c.Addrs(), func(addr string) bool { return slices.Contains(c.Masters(), addr) })
		resume := c.PauseNodes(replicas...)
		n, err = setAndWait(c, exec, key, 200*time.Millisecond)
		resume()
		require.NoError(c.T, err)
		require.EqualValues(c.T, 0, n, "the replica is paused")
	})
}

func TestWaitFollowsItsWriteToTheNewMaster(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		_, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		key := harness.KeyIn(slot, "k")
		var incr *redis.IntCmd
		var wait *redis.Cmd
		_, err := c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			incr, wait = p.Incr(ctx, key), p.Do(ctx, "wait", 0, 10)
			return nil
		})
		require.NoError(c.T, err)
		require.EqualValues(c.T, 1, incr.Val())
		require.EqualValues(c.T, int64(0), wait.Val())
		require.Equal(c.T, "1", c.Value(key))
	})
}

// A pipeline contains a command that fails, followed by WAIT. The other commands, including WAIT, must still run and
// get their own replies.
func TestWaitBehindAFailedCommandHasItsOwnReply(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, key := c.Context(), harness.KeyIn(c.NewSlot(), "k")
		pipe := c.Client.Pipeline()
		set, push := pipe.Set(ctx, key, "text", 0), pipe.LPush(ctx, key, 1)
		wait := pipe.Do(ctx, "wait", 0, 10)
		_, err := pipe.Exec(ctx)
		require.ErrorContains(c.T, err, "WRONGTYPE")
		require.NoError(c.T, set.Err())
		require.ErrorContains(c.T, push.Err(), "WRONGTYPE")
		require.NoError(c.T, wait.Err())
		require.EqualValues(c.T, int64(0), wait.Val())
	})
}
