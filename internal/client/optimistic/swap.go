package optimistic

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
	"github.com/slotmesh/slotmesh/internal/shared/sha"
)

// The conditional writes of slotmesh.Update change a string key only if it still has the value that was read.

var (
	// ErrConflict means that the key has another value than expected, so nothing was written.
	ErrConflict = errors.New("the key has changed")
	// ErrNoMethod means that the server has refused every method. It leaves out the replies, because they can quote the values.
	ErrNoMethod = fmt.Errorf("%w: the server refuses both EVAL and WATCH: "+
		"give this user the permissions +eval +evalsha, or +watch +unwatch +multi +exec", command.ErrUnsupported)
)

// A Client runs commands. Its hooks see them, so each has the type and the arguments that go-redis's method would give it.
type Client interface {
	Process(ctx context.Context, cmd redis.Cmder) error
	// Pin calls fn with one connection to the master of the key. If that fails before anything is written, it may call fn again.
	Pin(ctx context.Context, key string, fn func(redis.ProcessHook, redis.ProcessPipelineHook) error) error
}

// Create sets a key if it is missing. With a ttl of 0, the key does not expire.
func Create(ctx context.Context, c Client, key, data string, ttl time.Duration) error {
	if ttl == 0 {
		return writeIf(ctx, c, redis.NewStatusCmd(ctx, "set", key, data, "nx"))
	}
	return writeIf(ctx, c, redis.NewStatusCmd(ctx, "set", key, data, "px", ttl.Milliseconds(), "nx"))
}

// A Swap replaces the value of a key with New, or deletes it, if that value is still Old. The key keeps its time to live.
type Swap struct {
	Key, Old, New string
	Deletes       bool
}

// largeSwap is the size of both values together from which the script gets only a hash of the old one.
//
// The script still blocks the server while it handles the value. With 32 KiB, Update was measured to cost the server about as
// much as Watch, with 256 KiB 2.5 to 5 times as much, and with 1 MiB five to eight times as much.
const largeSwap = 128 << 10

func (s Swap) isLarge() bool { return len(s.Old)+len(s.New) >= largeSwap }

// A method is one way to run a swap. Each is a bit, so that a set of them fits into one number.
type method = uint32

const (
	byEvalSHA method = 1 << iota
	byEval
	// SET with IFEQ would be cheaper than WATCH. But Redis 8.8 and Valkey 9.1 replicate it with its condition, so a replica without
	// IFEQ, as in a rolling upgrade, drops the write.
	byWatch
)

// methods returns the methods in the order in which they are tried.
func (s Swap) methods() []method {
	if s.isLarge() {
		return []method{byEval, byWatch} // after the NOSCRIPT of an EVALSHA, the value would travel twice
	}
	return []method{byEvalSHA, byEval, byWatch}
}

// A Swapper runs the swaps of one client. The zero value is ready, and safe for concurrent use.
type Swapper struct {
	refused atomic.Uint32 // each method that a server has refused; it is not tried again while another one works
	retryAt atomic.Int64  // when to forget these refusals; Unix time in seconds
}

// refusalLasts is finite, because permissions change and servers are replaced.
const refusalLasts = 5 * time.Minute

// Run runs s with the first method that the server offers to this user. It goes on to another method only after an error
// that proves that nothing was written.
func (w *Swapper) Run(ctx context.Context, c Client, s Swap) error {
	if w.refused.Load() != 0 && time.Now().Unix() >= w.retryAt.Load() {
		w.refused.Store(0)
	}
	for _, m := range s.methods() {
		if w.refused.Load()&m != 0 {
			continue
		}
		switch err := s.send(ctx, c, m); {
		case err == nil, err == ErrConflict:
			return err
		case m == byEvalSHA && strings.Contains(err.Error(), "NOSCRIPT "): // by its text, because a hook may have wrapped it
		case err == errNoWatch, m != byWatch && refusesCommand(err):
			w.retryAt.Store(time.Now().Add(refusalLasts).Unix())
			w.refused.Or(m)
		default:
			return err
		}
	}
	w.refused.Store(0) // the next call may meet other permissions, or another server
	return ErrNoMethod
}

func (s Swap) send(ctx context.Context, c Client, m method) error {
	if m == byWatch {
		return c.Pin(ctx, s.Key, func(process redis.ProcessHook, pipeline redis.ProcessPipelineHook) error {
			return s.watch(ctx, process, pipeline)
		})
	}
	script := scripts.SetIfUnchanged
	if s.Deletes {
		script = scripts.DeleteIfUnchanged
	}
	switch {
	case s.isLarge(): // the old value need not travel back
		return writeIf(ctx, c, redis.NewCmd(ctx, "eval", script.Source, 1, s.Key, sha.Hex([]byte(s.Old)), s.New, "sha1"))
	case m == byEval:
		return writeIf(ctx, c, redis.NewCmd(ctx, "eval", script.Source, 1, s.Key, s.Old, s.New))
	default:
		return writeIf(ctx, c, redis.NewCmd(ctx, "evalsha", script.SHA, 1, s.Key, s.Old, s.New))
	}
}

// writeIf sends a write that replies with nil if its condition does not hold.
func writeIf(ctx context.Context, c Client, cmd redis.Cmder) error {
	err := c.Process(ctx, cmd)
	if errors.Is(err, redis.Nil) {
		return ErrConflict
	}
	return err
}

var errNoWatch = errors.New("the server refuses WATCH")

// watch reads the value again, because the key may have changed before WATCH, and then writes it in a transaction.
func (s Swap) watch(ctx context.Context, process redis.ProcessHook, pipeline redis.ProcessPipelineHook) error {
	switch err := process(ctx, redis.NewStatusCmd(ctx, "watch", s.Key)); {
	case refusesCommand(err):
		return errNoWatch
	case err != nil:
		return err
	}
	current := redis.NewStringCmd(ctx, "get", s.Key)
	switch err := process(ctx, current); {
	case errors.Is(err, redis.Nil), err == nil && current.Val() != s.Old:
		return ErrConflict
	case err != nil:
		return err
	}
	// Not every server fails the transaction if the key has expired. XX then keeps SET from creating it without a time to live.
	var write redis.Cmder = redis.NewStatusCmd(ctx, "set", s.Key, s.New, "xx", "keepttl")
	if s.Deletes {
		write = redis.NewIntCmd(ctx, "del", s.Key)
	}
	err := pipeline(ctx, []redis.Cmder{redis.NewStatusCmd(ctx, "multi"), write, redis.NewSliceCmd(ctx, "exec")})
	if errors.Is(err, redis.TxFailedErr) || errors.Is(err, redis.Nil) {
		return ErrConflict
	}
	return err
}

// refusesCommand reports whether err says that the server lacks a command, or that the user may not run it. A refusal of SET or
// DEL inside a script does not count, because every method needs them.
func refusesCommand(err error) bool {
	reply, ok := errors.AsType[redis.Error](err)
	return ok && errtext.RefusesCommand(reply.Error())
}
