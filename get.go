package slotmesh

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/getcmd"
)

// Get sends GET, like the method of go-redis. The error is redis.Nil if the key does not exist.
func (c *Client) Get(ctx context.Context, key string) *redis.StringCmd {
	chain := c.hooks.chain.Load()
	if c.opts.Cache == nil {
		if facade, _ := c.Cmdable.(*redis.Client); facade != c.facade { // the user has replaced the exported field
			return c.Cmdable.Get(ctx, key)
		}
	} else if chain == &c.hooks.base {
		return c.router.Get(ctx, key)
	}
	cmd := getcmd.New(ctx, key)
	if chain == &c.hooks.base {
		cmd.SetErr(c.router.Process(ctx, cmd)) // saves a stack frame: see hooks.ProcessHook
	} else {
		cmd.SetErr(chain.process(ctx, cmd))
	}
	return cmd
}
