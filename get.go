package slotmesh

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/getcmd"
)

// Get sends GET, like the method of go-redis. The error is redis.Nil if the key does not exist.
func (c *Client) Get(ctx context.Context, key string) *redis.StringCmd {
	// The code after this check is faster, because it bypasses go-redis and the hooks. But if the user has added hooks
	// or replaced the exported field Cmdable, the command must take the normal path through them.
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
