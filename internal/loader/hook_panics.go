package loader

import (
	"context"
	"fmt"
	"runtime/debug"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
)

// A backgroundClient sends the commands of the goroutines that a Cache has started. No caller could recover from the panic of
// a hook there, so that panic becomes the error of the commands, as the panic of a query does.
type backgroundClient struct {
	dispatch.Port
	dispatch.Sender
	cache *Cache
}

func newBackgroundClient(client Client, c *Cache) batch.Executor {
	b := &backgroundClient{Sender: dispatch.SenderOf(client), cache: c}
	b.Port = dispatch.NewPort(b)
	return b
}

func (b *backgroundClient) Hooks() redis.ProcessPipelineHook {
	process := b.Sender.Hooks()
	if process == nil {
		return nil
	}
	return func(ctx context.Context, cmds []redis.Cmder) (err error) {
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic in a hook: %v\n%s", p, debug.Stack())
				b.cache.log("slotmesh: loader cannot use the cache", "a hook has panicked", "error", err)
			}
		}()
		return process(ctx, cmds)
	}
}
