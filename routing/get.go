package routing

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/cache"
	"github.com/slotmesh/slotmesh/internal/command"
	"github.com/slotmesh/slotmesh/internal/newcmd"
)

var getInfo, _ = command.Lookup("get")

// Get creates a GET command and runs it like Process. If the client-side cache has the value, Get is faster than
// Process.
func (r *Router) Get(ctx context.Context, key string) *redis.StringCmd {
	var view cache.View
	verdict := cache.Skip
	if r.cache != nil && r.mayHit(ctx) && view.Open(ctx, r.cache, false) {
		// Look first for an entry that was read from a master, because every call may use such an entry. Only if there
		// is none, check whether this call also accepts an entry from a replica. This order usually avoids
		// acceptsReplicas, which needs a lookup in ctx.
		if verdict = view.PeekGet(key); verdict != cache.Hit && r.acceptsReplicas(ctx) {
			verdict = view.AllowReplicas(verdict)
		}
	}
	if verdict == cache.Hit {
		if text, ok := view.Text(); ok {
			r.noteCacheRead(CacheRead{Op: "get", Keys: 1, Hit: true, Age: view.Age()})
			return newcmd.AnsweredGet(ctx, key, text)
		}
	}
	cmd := newcmd.Get(ctx, key)
	err, done := r.follow(ctx, cmd, getInfo, &view, verdict)
	if !done {
		err = r.process(ctx, cmd, false)
	}
	cmd.SetErr(err)
	return cmd
}
