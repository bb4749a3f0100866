package routing

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/cache"
	"github.com/slotmesh/slotmesh/internal/command"
	"github.com/slotmesh/slotmesh/internal/getcmd"
	"github.com/slotmesh/slotmesh/internal/resp"
)

var getInfo, _ = command.Lookup("get")

// Get creates a GET command, and runs it like Process. A hit of the client-side cache costs less than with Process.
func (r *Router) Get(ctx context.Context, key string) *redis.StringCmd {
	var view cache.View
	verdict := cache.Skip
	if r.cache != nil && r.openCache(ctx, &view) {
		verdict = view.PeekGet(key)
	}
	if verdict == cache.Hit {
		if text, ok := view.Text(); ok {
			r.noteCacheRead(CacheRead{Op: "get", Keys: 1, Hit: true, Age: view.Age()})
			cmd := getcmd.New(ctx, key)
			cmd.SetVal(resp.CopyText(text)) // a copy, because StringCmd.Bytes lets the user modify the value
			return cmd
		}
	}
	cmd := getcmd.New(ctx, key)
	err, done := r.follow(ctx, cmd, getInfo, &view, verdict)
	if !done {
		err = r.process(ctx, cmd, false)
	}
	cmd.SetErr(err)
	return cmd
}
