//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// largeSet stores a set of n members on the first master.
func largeSet(c *harness.Cluster, n int) (key string) {
	key, members := harness.KeyOn(0, "set"), make([]string, n)
	for i := range members {
		members[i] = fmt.Sprint("e", i)
	}
	require.NoError(c.T, c.Client.SAdd(c.Context(), key, members).Err())
	return key
}

func TestScanOfOneKeyStartsAgainAtARestartedMaster(t *testing.T) {
	withOneAndTwoClients(t, harness.Embedded, func(c *harness.Cluster, clients []*slotmesh.Client) {
		ctx, key := c.Context(), largeSet(c, 2000)
		_, cursor := clients[0].SScan(ctx, key, 0, "", 500).Val()
		require.NotZero(c.T, cursor)
		require.NoError(c.T, c.Faults.RestartWithData(ctx, c.Masters()[0]))
		rest := clients[len(clients)-1].SScan(ctx, key, cursor, "", 500).Iterator()
		require.Len(c.T, slices.Collect(rest.Vals(ctx)), 2000)
		require.NoError(c.T, rest.Err())
	})
}

// Earlier versions name the node in a cursor by its ID, and so does a client that may not send INFO.
func TestCursorThatNamesTheNodeByItsIDStaysValid(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, key := c.Context(), largeSet(c, 2000)
		first, cursor := c.Client.SScan(ctx, key, 0, "", 500).Val()
		hash := 1 + uint64(crc32.ChecksumIEEE([]byte(c.MustDo(c.Masters()[0], "cluster", "myid").(string)))%0xffff)
		rest := c.Client.SScan(ctx, key, cursor&^(0xffff<<32)|hash<<32, "", 500).Iterator()
		require.Len(c.T, slices.Collect(rest.Vals(ctx)), 2000-len(first))
	})
}

func TestScanFailsAtAnAbortedMoveWhoseKeysAreHidden(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		require.NoError(c.T, c.Client.Set(c.Context(), harness.KeyIn(slot, "k"), 1, 0).Err())
		from, to := c.OpenSlot(slot, 0)
		c.MustDo(to, "cluster", "setslot", slot, "stable")
		require.ErrorContains(c.T, c.Client.Scan(c.Context(), 0, "", 0).Err(), "its migration to "+to+" was aborted")
		c.MustDo(from, "cluster", "setslot", slot, "stable")
		require.Len(c.T, scanAll(c, c.Context(), ""), 1)
	})
}

// A patternHook puts a prefix before the pattern of SCAN.
type patternHook struct{ prefix string }

func (patternHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (patternHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h patternHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if args := cmd.Args(); cmd.Name() == "scan" && args[2] == "match" {
			args[3] = h.prefix + args[3].(string)
		}
		return next(ctx, cmd)
	}
}

func TestScanAllGoesThroughTheHooks(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		spread(c, 100)
		require.NoError(c.T, c.Client.MSet(c.Context(), "acme:k1", 1, "acme:k2", 2).Err())
		c.Client.AddHook(patternHook{"acme:"})
		require.Equal(c.T, map[string]int{"acme:k1": 1, "acme:k2": 1}, scanAll(c, c.Context(), "k*", slotmesh.WithScanCount(10)))
	})
}
