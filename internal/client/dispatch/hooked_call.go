package dispatch

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/marks"
)

// A call of batch or of a Loader is followed through the user's hooks.
//
// A hook can replace the context, the commands and their keys, and it can return while another goroutine still sends them.
// So a caller cannot tell from its own commands what was sent. The client calls [EnterHooks] before the first hook and
// [HookedCall.Send] after the last one, and the caller learns the facts from there.

var (
	// ErrNotSent is the error of a command until it has passed the last hook. The caller sets it.
	ErrNotSent = errors.New("not sent")
	// ErrSending replaces it until the command has its result.
	ErrSending = errors.New("a hook has returned before the reply arrived")

	errTooLate = errors.New("not sent, because a hook has already returned an error to the caller")
)

// with returns a context that carries a *HookedKeys, a *HookedCall or nil.
func with(ctx context.Context, carried any) context.Context {
	return marks.With(ctx, func(m *marks.Marks) { m.Hooked = carried })
}

// A HookedCall is one pipeline or command on its way through the hooks.
type HookedCall struct {
	redis.Cmder // nil; see BeginHooked

	entered atomic.Bool
	own     []redis.Cmder  // the commands of the caller
	single  [1]redis.Cmder // the memory of `own`, in the usual case
	given   []string       // the keys before the hooks; nil unless a HookedKeys wants to know

	hasEnd  bool           // its caller will call End
	running sync.WaitGroup // calls of Send; grows only under mu

	mu     sync.Mutex
	cancel context.CancelFunc // ends all calls of Send; nil before the first
	copied bool               // Send got a command that is not the caller's
	failed bool               // the hooks have returned an error
	sent   []string           // the keys after the hooks; nil if they are unknown
	sends  int                // calls of Send that were admitted
}

// BeginHooked returns a HookedCall, and the context and the commands to pass to the hooks.
//
// Both carry the HookedCall, because a hook can replace either. The slice has it behind its end, where no hook sees it.
func BeginHooked(ctx context.Context, cmds []redis.Cmder) (*HookedCall, context.Context, []redis.Cmder) {
	c, n := newCall(ctx, cmds...), len(cmds)
	c.hasEnd = true
	return c, with(ctx, c), append(cmds, c)[: n : n+1]
}

func newCall(ctx context.Context, cmds ...redis.Cmder) *HookedCall {
	c := new(HookedCall)
	c.own = append(c.single[:0], cmds...)
	if keys, ok := marks.Of(ctx).Hooked.(*HookedKeys); ok {
		c.given = keysOf(cmds)
		keys.add(c)
	}
	return c
}

// EnterHooks returns the context for the first hook. `cmd` is nil for a pipeline.
//
// A hook may use its context for calls of its own, with this client or another. EnterHooks hides the HookedCall from these.
func EnterHooks(ctx context.Context, cmd redis.Cmder) context.Context {
	if ctx == nil {
		return nil
	}
	switch found := marks.Of(ctx).Hooked.(type) {
	case *HookedCall:
		if found.entered.Swap(true) {
			return with(ctx, nil)
		}
	case *HookedKeys:
		if cmd != nil {
			c := newCall(ctx, cmd)
			c.entered.Store(true)
			return with(ctx, c)
		}
	}
	return ctx
}

// HookedOf returns the HookedCall of the commands that have passed the last hook, or nil. `cmds` is nil for a single command.
func HookedOf(ctx context.Context, cmds []redis.Cmder) *HookedCall {
	var c *HookedCall
	if ctx != nil {
		c, _ = marks.Of(ctx).Hooked.(*HookedCall)
	}
	if end := cap(cmds); c == nil && end > len(cmds) {
		c, _ = cmds[:end][end-1].(*HookedCall)
	}
	return c
}

// Send runs send(), unless the caller may have been told that the commands did not run.
func (c *HookedCall) Send(ctx context.Context, send func(context.Context) error, cmds ...redis.Cmder) error {
	var cancel context.CancelFunc
	if c.hasEnd && ctx != nil {
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
	}
	if !c.admit(cmds, cancel) {
		return errTooLate
	}
	defer c.running.Done()
	return send(ctx)
}

func (c *HookedCall) admit(cmds []redis.Cmder, cancel context.CancelFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed {
		return false
	}
	c.running.Add(1)
	if earlier := c.cancel; earlier == nil {
		c.cancel = cancel
	} else if cancel != nil {
		c.cancel = func() { earlier(); cancel() }
	}
	c.sends++
	if c.given != nil {
		c.noteKeys(keysOf(cmds))
	}
	rest := c.own // a hook that leaves out commands keeps the order of the others
	for _, cmd := range cmds {
		// Values of package reflect compare by address. The type of a command need not be comparable.
		at := slices.IndexFunc(rest, func(own redis.Cmder) bool { return reflect.ValueOf(own) == reflect.ValueOf(cmd) })
		if at < 0 {
			c.copied, rest = true, nil
		}
		rest = rest[at+1:]
		if cmd.Err() == ErrNotSent {
			cmd.SetErr(ErrSending)
		}
	}
	return true
}

// noteKeys needs c.mu. If a hook sends other numbers of keys, or sends twice with different keys, no key has one name.
func (c *HookedCall) noteKeys(sent []string) {
	if len(sent) != len(c.given) || (c.sends > 1 && !slices.Equal(sent, c.sent)) {
		sent = nil
	}
	c.sent = sent
}

// End takes the error that the hooks have returned. After an error, the HookedCall sends nothing more. End then cancels a Send that is still
// running, and waits for it, because it writes to the caller's commands.
//
// It reports whether a hook has sent other commands than the caller's, which may be copies.
func (c *HookedCall) End(err error) (sentCopies bool) {
	failed := err != nil && err != redis.Nil
	c.mu.Lock()
	cancel, sentCopies := c.cancel, c.copied
	c.failed = failed
	c.mu.Unlock()
	if failed && cancel != nil {
		cancel()
		c.running.Wait()
	}
	return sentCopies
}
