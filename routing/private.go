package routing

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/shared/private"
)

// internals has the functions that only our own packages call, through private.Of.
type internals struct{}

type door = private.Door[internals]

// Only other packages use the door, which the linter cannot see.
func _(r *Router) internals { return private.Of(r.door) }

// Assemble builds the Router of a slotmesh.Client, which connects at its first command.
func (internals) Assemble(cfg *config.Config, pools deployment.Pools, opts Options) *Router {
	return assemble(cfg, pools, opts)
}

// Servers returns the slot map, the nodes and the subscriptions of r.
func (internals) Servers(r *Router) *deployment.Servers { return r.servers }

// Invalidate removes the entries of the client-side cache that cmds may have changed. Call it after you have sent cmds
// without r, or the cache can return old values until the node's invalidation arrives.
func (internals) Invalidate(r *Router, cmds ...redis.Cmder) {
	if r.cache != nil {
		r.cache.invalidate(AnySlot, cmds...)
	}
}

// OnSlowCall adds a function that is called for each call that is slow or fails, as Trace.Slow and Trace.Failed define that.
// Unlike those, it gets the context of the call, and can be added at any time. The rules for the functions of a Trace apply.
//
// The module otel calls OnSlowCall and OnAnswer. If they change, users must upgrade it together with the client.
func (internals) OnSlowCall(r *Router, f func(context.Context, Slow)) {
	r.observe(func(o *observers) { o.slow = append(slices.Clip(o.slow), f) })
}

// OnAnswer adds a function that is called at the end of each call that a node has run, with the address of that node. If
// several nodes have run parts of the call, addr is "". A redirection, a refusal and a hit in the cache do not count, and a
// blocking command may not. The rules for the functions of a Trace apply.
func (internals) OnAnswer(r *Router, f func(ctx context.Context, addr string)) {
	r.observe(func(o *observers) { o.answer = append(slices.Clip(o.answer), f) })
}
