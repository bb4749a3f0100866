package slotmesh

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/routing"
)

// hooks intercepts the commands of Client.facade, which is a go-redis client that only builds commands and does not
// send them. It passes each command through the user's hooks and then to the router.
//
// A command never returns to the hook chain of go-redis, so a hook that is added to the facade after this one would
// never run. That is why this type keeps its own list of the user's hooks.
type hooks struct {
	base  chain
	mu    sync.Mutex
	users []redis.Hook // guarded by mu; the first hook is called first
	chain atomic.Pointer[chain]

	router *routing.Router // set before the first command
	added  bool            // true after facade.AddHook(h) has returned; see ProcessHook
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

// add adds a hook that is called after all existing hooks. As in go-redis, the hook's ProcessHook, ProcessPipelineHook
// or DialHook may return nil, and is then skipped.
func (h *hooks) add(hook redis.Hook) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.users = append(h.users, hook)
	c := h.aroundLocked(h.base)
	h.chain.Store(&c)
}

// around returns a chain that calls the user's hooks first, and then `process` for a command or `pipeline` for a
// pipeline.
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

// ProcessHook passes commands to the user's hooks and then to the router. It does not call `next`, because go-redis
// would then open a connection and send the command itself. Only the HELLO on a new pub/sub connection goes to `next`.
func (h *hooks) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	// go-redis calls ProcessHook once during AddHook, and again for each new pub/sub connection. In the second case
	// h.added is true, and go-redis itself must send HELLO on that connection.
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
		// The user has added no hooks. Calling the router directly saves two stack frames. The comment of
		// Router.process explains why a small stack matters.
		return h.router.Process(ctx, cmd)
	}
}

// ProcessPipelineHook does the same as ProcessHook for pipelines.
func (h *hooks) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return h.chain.Load().pipeline(ctx, cmds) }
}

// DialHook leaves the dialer of Client.facade unchanged. The facade dials only for pub/sub, and gets these connections
// from the router. The user's dial hooks run when the router connects to a node.
func (h *hooks) DialHook(next redis.DialHook) redis.DialHook { return next }
