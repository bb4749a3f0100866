//go:build integration

package sharding_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestNilArgumentsAreErrors(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, keys := c.Context(), []string{"a", "b"}
		var texts []string
		note := func(_ any, err error) { texts = append(texts, fmt.Sprint(err)) }
		for key, v := range batch.MGetSeq(ctx, c.Client, nil) {
			note(key, v.Err)
		}
		for key, err := range batch.MSetSeq(ctx, c.Client, nil) {
			note(key, err)
		}
		for key, err := range batch.UnlinkSeq(ctx, c.Client, slices.Values(keys), nil) {
			note(key, err)
		}
		note(batch.MGet(ctx, c.Client, keys, nil))
		note(batch.Del(ctx, (*slotmesh.Client)(nil), keys))
		note(batch.Do(ctx, c.Client, []redis.Cmder{(*redis.IntCmd)(nil)}))
		require.Equal(c.T, []string{
			"mget: nil iterator", "mset: nil iterator", "unlink: nil option", "mget: nil option", "del: nil executor", "do: command 0 is nil",
		}, texts)
		require.False(c.T, batch.NewPlan(nil, keys, nil).Native())
	})
}
