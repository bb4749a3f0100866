//go:build integration

package sharding_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// scanned returns the keys of an iterator, sorted and without duplicates.
func scanned(c *harness.Cluster, cmd *redis.ScanCmd) (keys []string) {
	it := cmd.Iterator()
	keys = slices.Sorted(it.Vals(c.Context()))
	require.NoError(c.T, it.Err())
	return slices.Compact(keys)
}

func TestScanReturnsTheKeysOfAllMasters(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		want := fill(c, 50)
		require.NoError(c.T, c.Client.HSet(ctx, "a hash", "field", 1).Err())
		require.Equal(c.T, want, scanned(c, c.Client.Scan(ctx, 0, "*whole*", 10)))
		require.Equal(c.T, []string{"a hash"}, scanned(c, c.Client.ScanType(ctx, 0, "", 0, "hash")))
		require.Len(c.T, scanned(c, c.Client.Scan(ctx, 0, "", 0)), len(want)+1)
		require.Empty(c.T, scanned(c, c.Client.Scan(ctx, 0, "no such key*", 0)))
		require.Equal(c.T, want[:50], scanned(c, c.Client.Scan(ctx, 0, harness.KeyOn(0, "w*"), 0)), "all keys have one tag")

		var all []string
		for cursor := "0"; len(all) == 0 || cursor != "0"; {
			reply, err := c.Client.Do(ctx, "scan", cursor, "MATCH", "*whole*").Slice()
			require.NoError(c.T, err)
			cursor = reply[0].(string)
			for _, key := range reply[1].([]any) {
				all = append(all, key.(string))
			}
		}
		require.ElementsMatch(c.T, want, all)
	})
}

func TestScanInAPipelineFindsWhatThePipelineHasWritten(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		pipe := c.Client.Pipeline()
		for i := range 3 {
			pipe.Set(ctx, harness.KeyOn(i, "k"), i, 0)
		}
		pipe.FlushAll(ctx)
		pipe.Set(ctx, "left", 1, 0)
		scan := pipe.Scan(ctx, 0, "", 0)
		pipe.Rename(ctx, "left", "{left}later")
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		keys, cursor := scan.Val()
		require.Equal(c.T, []string{"left"}, keys)
		require.Zero(c.T, cursor, "there are few keys, so one page has all of them")
	})
}

func TestBadScanArgumentsAreRejected(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for text, args := range map[string][]any{
			"wrong number of arguments":        {"scan"},
			"invalid cursor":                   {"scan", "x"},
			"is not a cursor":                  {"scan", int64(1 << 40)},
			`option "match" has no value`:      {"scan", 0, "match"},
			`unknown scan option "what"`:       {"scan", 0, "what", 1},
			`count "0" must be a positive num`: {"scan", 0, "count", 0},
		} {
			err := c.Client.Do(c.Context(), args...).Err()
			require.ErrorContains(c.T, err, text, fmt.Sprint(args...))
		}
	})
}

func TestScanOfAStandaloneServer(t *testing.T) {
	server := realcluster.Start(t, realcluster.Config{Standalone: true})
	client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: server.Addrs()})
	defer client.Close()
	var want []string
	for i := range 2000 {
		want = append(want, fmt.Sprint("k", i))
	}
	_, err := client.Pipelined(t.Context(), func(p redis.Pipeliner) error {
		for _, key := range want {
			p.Set(t.Context(), key, "v", 0)
		}
		return nil
	})
	require.NoError(t, err)
	it, found := client.Scan(t.Context(), 0, "k*", 0).Iterator(), map[string]bool{}
	for key := range it.Vals(t.Context()) {
		found[key] = true
	}
	require.NoError(t, it.Err())
	require.Len(t, found, len(want))
	n := 0
	for _, err := range client.ScanAll(t.Context(), "k1*", slotmesh.WithScanCount(100)) {
		require.NoError(t, err)
		n++
	}
	require.GreaterOrEqual(t, n, 1111)
}

// Since Redis 7.4 and in Valkey, a server's cursor contains the slot, so one large slot makes it long.
func TestTwoClientsTakeTurnsWithThePagesOfALargeSlot(t *testing.T) {
	cluster := realcluster.Start(t, realcluster.Config{})
	var clients [2]*slotmesh.Client
	for i := range clients {
		clients[i] = slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
		defer clients[i].Close()
	}
	const keys = 20_000
	ctx := t.Context()
	require.NoError(t, clients[0].Eval(ctx, "for i = 1, ARGV[1] do redis.call('set', KEYS[1] .. i, 1) end return 1", []string{"{c}"}, keys).Err())
	require.NoError(t, clients[0].MSet(ctx, "a", 1, "b", 1).Err()) // on the other masters
	total := 0
	for turn, cursor := 0, uint64(0); turn == 0 || cursor != 0; turn++ {
		page, next, err := clients[turn%2].Scan(ctx, cursor, "", 500).Result()
		require.NoError(t, err)
		require.Less(t, len(page), 2000)
		total, cursor = total+len(page), next
	}
	require.Equal(t, keys+2, total)
}
