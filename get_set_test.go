package slotmesh_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/scenarios/harness"
)

func TestSetCreatesTheSameCommandAsGoRedis(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.T.Context()
		for _, expiration := range []time.Duration{
			0, redis.KeepTTL, -time.Second, time.Millisecond, 1999 * time.Microsecond, 999 * time.Millisecond,
			time.Second, time.Second + 1, 1500 * time.Millisecond, 1000 * time.Hour,
		} {
			for _, value := range []any{"text", []byte{0}, 7, nil, struct{}{}} {
				want := c.Client.Cmdable.Set(ctx, "k", value, expiration)
				require.Equal(c.T, want, c.Client.Set(ctx, "k", value, expiration), "%v for %v", value, expiration)
			}
		}
	})
}

func TestSetUsesHooksAndAReplacedCmdable(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, hooked := c.T.Context(), c.Connect()
		var seen []string
		h := &hook{}
		h.process = func(ctx context.Context, cmd redis.Cmder) error {
			seen = append(seen, cmd.Args()[1].(string))
			return h.next.process(ctx, cmd)
		}
		hooked.AddHook(h)
		c.Client.Cmdable = hooked
		require.NoError(c.T, hooked.Set(ctx, "hooked", "v", 0).Err())
		require.NoError(c.T, c.Client.Set(ctx, "replaced", "v", 0).Err())
		require.NoError(c.T, (&slotmesh.Client{Cmdable: hooked}).Set(ctx, "literal", "v", 0).Err())
		require.Equal(c.T, []string{"hooked", "replaced", "literal"}, seen)
	})
}
