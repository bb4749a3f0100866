package slotmesh

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/routing"
)

// hooks intercepts the commands of Client.facade, a go-redis client without connections. It passes each command
// through the user's hooks and then to the router.
//
// Commands leave go-redis at this point, so a hook added to the facade later would never run. That is why this type
// keeps its own list of the user's hooks.
type hooks struct {
	base  chain
	mu    sync.Mutex
	users []redis.Hook // guarded by mu; the first hook is called first
	chain atomic.Pointer[chain]

	router *routing.Router // set before the first command
	added  bool            // the hook was added to Client.facade
}

type chain struct {
	process  redis.ProcessHook
	pipeline redis.ProcessPipelineHook
	dial     redis.DialHook
}

var _ redis.Hook = (*hooks)(nil)

func (h *hooks) init(process redis.ProcessHook, pipeline redis.ProcessPipelineHook, dial redis.DialHook) {
	h.base = chain{process, pipeline, dial}
	h.chain.Store(&h.base)
}

// add adds a hook that is called after all existing hooks. If a method of the hook returns nil, this method is ignored,
// as in go-redis.
func (h *hooks) add(hook redis.Hook) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.users = append(h.users, hook)
	c := h.aroundLocked(h.base)
	h.chain.Store(&c)
}

// around returns the chain that calls the user's hooks and then the given functions.
func (h *hooks) around(process redis.ProcessHook, pipeline redis.ProcessPipelineHook) chain {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.aroundLocked(chain{process, pipeline, h.base.dial})
}

// aroundLocked returns the chain that calls the user's hooks and then c. h.mu must be locked.
func (h *hooks) aroundLocked(c chain) chain {
	for i := len(h.users) - 1; i >= 0; i-- {
		if next := h.users[i].ProcessHook(c.process); next != nil {
			c.process = next
		}
		if next := h.users[i].ProcessPipelineHook(c.pipeline); next != nil {
			c.pipeline = next
		}
		if next := h.users[i].DialHook(c.dial); next != nil {
			c.dial = next
		}
	}
	return c
}

func (h *hooks) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return h.chain.Load().dial(ctx, network, addr)
}

// ProcessHook passes commands to the user's hooks and then to the router. It bypasses `next`, which would make go-redis
// open a connection. The only exception is the HELLO on a new pub/sub connection.
func (h *hooks) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	// This branch is for a new connection, so it must handle HELLO. go-redis calls ProcessHook once in AddHook, and
	// again for each new connection.
	if h.added {
		return func(ctx context.Context, cmd redis.Cmder) error {
			if cmd.Name() == "hello" {
				return next(ctx, cmd)
			}
			return h.chain.Load().process(ctx, cmd)
		}
	}
	return func(ctx context.Context, cmd redis.Cmder) error {
		if c := h.chain.Load(); c != &h.base {
			return c.process(ctx, cmd)
		}
		// The user has added no hooks. Calling the router directly saves two stack frames.
		// See Router.Process.
		return h.router.Process(ctx, cmd)
	}
}

// ProcessPipelineHook does the same as ProcessHook for pipelines.
func (h *hooks) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return h.chain.Load().pipeline(ctx, cmds) }
}

// DialHook leaves the dialer of Client.facade unchanged. The facade dials only for pub/sub, and never dials a node
// itself. The user's dial hooks run when the router connects to a node.
func (h *hooks) DialHook(next redis.DialHook) redis.DialHook { return next }
