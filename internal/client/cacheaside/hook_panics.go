package cacheaside

import (
	"context"
	"fmt"
	"runtime/debug"

	"github.com/redis/go-redis/v9"
)

// A backgroundClient sends the commands of the goroutines that a Cache has started. No caller could recover from the panic of
// a hook there, so that panic becomes the error of the commands, as the panic of a query does.
type backgroundClient struct {
	Client
	cache *Cache
}

func (b backgroundClient) PipelineHooks() redis.ProcessPipelineHook {
	process := b.Client.PipelineHooks()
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
