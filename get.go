package slotmesh

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/getcmd"
)

// Get sends GET, like the method of go-redis. The error is redis.Nil if the key does not exist.
func (c *Client) Get(ctx context.Context, key string) *redis.StringCmd {
	// The shortcuts below bypass go-redis and the hooks. So they must not be used if the user has added hooks, or has
	// replaced the exported field Cmdable.
	if facade, ok := c.Cmdable.(*redis.Client); !ok || facade != c.facade || c.hooks.chain.Load() != &c.hooks.base {
		return c.Cmdable.Get(ctx, key)
	}
	if c.opts.Cache != nil {
		return c.router.Get(ctx, key)
	}
	cmd := getcmd.New(ctx, key)
	cmd.SetErr(c.router.Process(ctx, cmd))
	return cmd
}
