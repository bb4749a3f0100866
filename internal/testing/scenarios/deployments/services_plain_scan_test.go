//go:build integration

package deployments_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func clientOfAPlainServer(t *testing.T) *slotmesh.Client {
	client := slotmesh.NewClient(&redis.Options{Addr: realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0]})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// A program that deletes what it finds would delete all keys.
func TestScanWithAnEmptyPatternFindsOnlyTheEmptyKey(t *testing.T) {
	t.Parallel()
	ctx, client := t.Context(), clientOfAPlainServer(t)
	require.NoError(t, client.MSet(ctx, "k", 1, "", 1).Err())
	require.Equal(t, []any{"0", []any{""}}, client.Do(ctx, "scan", 0, "match", "").Val())
	require.Error(t, client.Do(ctx, "scan", 0, "type", "").Err())
}

func TestScanKeepsItsPlaceInAPipeline(t *testing.T) {
	t.Parallel()
	ctx, client := t.Context(), clientOfAPlainServer(t)
	p := client.Pipeline()
	p.Set(ctx, "k", 1, 0)
	before := p.Scan(ctx, 0, "", 100)
	p.Del(ctx, "k")
	after := p.Scan(ctx, 0, "", 100)
	_, err := p.Exec(ctx)
	require.NoError(t, err)
	keys, _ := before.Val()
	require.Equal(t, []string{"k"}, keys)
	keys, _ = after.Val()
	require.Empty(t, keys)
}

func TestRefusedScanReturnsTheServersError(t *testing.T) {
	t.Parallel()
	ctx, client := t.Context(), clientOfAPlainServer(t)
	require.NoError(t, client.Do(ctx, "acl", "setuser", "default", "-scan").Err())
	err := client.Scan(ctx, 0, "", 5).Err()
	require.Implements(t, (*redis.Error)(nil), err)
	require.Regexp(t, "^NOPERM ", err.Error())
}
