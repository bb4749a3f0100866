package services_test

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestScanOfAPlainServerHasTheServersPages(t *testing.T) {
	t.Parallel()
	ctx, addr := t.Context(), realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0]
	ours := slotmesh.NewClient(&redis.Options{Addr: addr})
	defer ours.Close()
	for i := range 100 {
		require.NoError(t, ours.Set(ctx, fmt.Sprint("k", i), i, 0).Err())
	}
	seen := make(map[string]bool)
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		keys, next, err := ours.Scan(ctx, cursor, "", 5).Result()
		require.NoError(t, err)
		require.Less(t, len(keys), 25, "COUNT is a hint, which a server exceeds by the rest of a hash bucket")
		for _, key := range keys {
			seen[key] = true
		}
		cursor = next
	}
	require.Len(t, seen, 100)
}
