//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// plainMap makes a client use the server that `master` returns for all slots.
func plainMap(master func() string) func(*slotmesh.Options) {
	return func(o *slotmesh.Options) {
		o.ClusterSlots = func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: hashtag.Slots - 1, Nodes: []redis.ClusterNode{{Addr: master()}}}}, nil
		}
	}
}

// The two servers have the same keys, each in its own order.
func TestScanOfPlainServers(t *testing.T) {
	t.Parallel()
	const n = 3000
	ctx := t.Context()
	var pairs []any
	for i := range n {
		pairs = append(pairs, fmt.Sprint("{k}", i), 1)
	}
	var servers [2]*redis.Client
	for i := range servers {
		servers[i] = redis.NewClient(&redis.Options{Addr: realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0]})
		defer servers[i].Close()
		require.NoError(t, servers[i].MSet(ctx, pairs...).Err())
	}
	var master atomic.Int32
	var clients [2]*slotmesh.Client
	for i := range clients {
		var o slotmesh.Options
		plainMap(func() string { return servers[master.Load()].Options().Addr })(&o)
		clients[i] = harness.Connect(t, o)
	}
	// scan returns how many keys it gets, and how many of them are different. `next` chooses the client for a page.
	scan := func(match string, next func(page int) redis.Cmdable) (all, different int) {
		found := make(map[string]bool)
		for page, cursor := 0, uint64(0); page == 0 || cursor != 0; page++ {
			require.Less(t, page, 100, "the scan does not end")
			keys, after, err := next(page).Scan(ctx, cursor, match, 500).Result()
			require.NoError(t, err)
			for _, key := range keys {
				found[key] = true
			}
			all, cursor = all+len(keys), after
		}
		return all, len(found)
	}

	for _, match := range []string{"", "{k}*"} {
		all, different := scan(match, func(page int) redis.Cmdable {
			return []redis.Cmdable{clients[0], clients[1], servers[0]}[page%3]
		})
		require.Equal(t, n, different, "the cursors of the client and of the server are interchangeable")
		require.Equal(t, n, all)
	}
	require.NotContains(t, servers[0].Info(ctx, "commandstats").Val(), "cmdstat_cluster")

	for used := 1; used <= 2; used++ {
		_, different := scan("", func(page int) redis.Cmdable {
			if page == 3 {
				master.Store(1 - master.Load())
				require.NoError(t, clients[0].Refresh(ctx))
				require.NoError(t, clients[1].Refresh(ctx))
			}
			return clients[page%used]
		})
		require.Equal(t, n, different, "the master was replaced; %d clients", used)
	}
}

func TestLargeCursorOfAPlainServerWorksInAnotherClient(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		answerWithLargeCursors(c)
		plain := plainMap(func() string { return c.Masters()[0] })
		clients := []*slotmesh.Client{c.Connect(plain), c.Connect(plain)}
		require.Equal(c.T, map[string]int{"a": 1, "b": 1}, scanPages(c, clients, nil))
	})
}
