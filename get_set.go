package slotmesh

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/newcmd"
)

// Get sends GET, like the method of go-redis. The error is redis.Nil if the key does not exist.
func (c *Client) Get(ctx context.Context, key string) *redis.StringCmd {
	if !c.maySkipFacade() {
		return c.Cmdable.Get(ctx, key)
	}
	if c.opts.Cache != nil {
		return c.router.Get(ctx, key)
	}
	cmd := newcmd.Get(ctx, key)
	cmd.SetErr(c.router.Process(ctx, cmd))
	return cmd
}

// Set sends SET, like the method of go-redis. With an expiration of 0, the key does not expire. With redis.KeepTTL, it
// keeps its time to live.
func (c *Client) Set(ctx context.Context, key string, value any, expiration time.Duration) *redis.StatusCmd {
	if !c.maySkipFacade() || expiration != 0 && expiration < time.Millisecond {
		return c.Cmdable.Set(ctx, key, value, expiration)
	}
	cmd := newcmd.Set(ctx, key, value, expiration)
	cmd.SetErr(c.router.Process(ctx, cmd))
	return cmd
}

// maySkipFacade reports whether a method may pass its command directly to the router, which saves a tenth of the CPU
// time. It must not if the user has added hooks, or has replaced the exported field Cmdable.
func (c *Client) maySkipFacade() bool {
	facade, ok := c.Cmdable.(*redis.Client)
	return ok && facade == c.facade && c.hooks.chain.Load() == &c.hooks.base
}
