package loader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/routing"
)

// Reasons to do without the cache, or not to store a row, that are no error of a command.
var (
	errNotDeleted      = errors.New("the cached value may be outdated, because Invalidate could not delete it yet")
	errOtherFormat     = errors.New("another process keeps storing a value that the codec cannot decode, or that lacks a field")
	errLockedLong      = errors.New("other loads have kept the key locked for longer than LoaderOptions.LoadTimeout")
	errDelayedByOthers = errors.New("the loads of other callers have taken half of the time of the call")
	errSharedKey       = errors.New("different IDs have this key: LoaderOptions.Key should give each ID its own")
	errLockExpired     = errors.New("its lock has expired")
	errSlowStore       = errors.New("the shard has not confirmed it in time")
)

// bypass returns what becomes of a key after an error of the cache. Either the result has an Err, or it has a CacheErr
// and the key must be loaded without the cache.
func (c *Cache) bypass(ctx context.Context, err error) Result {
	switch {
	case c.opts.Wait == 0 && errtext.OutOfMemory(replyText(err)): // the shard is there, but has no room for a lock
		return Result{CacheErr: err}
	case isFatal(err) || lifetime.ContextEnded(ctx) != nil || c.opts.Wait == 0:
		return Result{Err: err}
	case c.opts.MaxUncached == 0:
		return Result{Err: fmt.Errorf("the cache has failed (see LoaderOptions.RequireCache and CacheWait): %w", err)}
	default:
		return Result{CacheErr: err}
	}
}

// bypassAll applies bypass to some keys. It returns those that must be loaded.
func (c *call) bypassAll(ctx context.Context, at []int, err error) (missing []int) {
	for _, i := range at {
		c.results[i] = c.bypass(ctx, err)
		if c.results[i].Err == nil {
			missing = append(missing, i)
		}
	}
	return missing
}

// isFatal reports whether err fails a key even if it could be loaded without the cache.
func isFatal(err error) bool {
	text := replyText(err)
	return errors.Is(err, routing.ErrClosed) || errtext.WrongType(text) || errtext.RefusedByACL(text)
}

// mistake describes an error of the cache that lasts until somebody changes the program or its configuration. For an
// outage it returns "". The description does not quote the error, which may contain keys and values.
func mistake(err error) string {
	switch text := replyText(err); {
	case errors.Is(err, routing.ErrNoReplica):
		return "reads must go to a replica, but the shard has none: use PreferReplica"
	case node.IsTLSError(err):
		return "the TLS handshake fails"
	case errtext.BadCredentials(text):
		return "the server refuses the user or the password"
	case errtext.RefusedByACL(text):
		return "the ACL refuses a command"
	case errtext.UnknownCommand(text):
		return "the server lacks a command: it needs EVAL"
	case errtext.WrongType(text):
		return "a key has another type"
	case text == "" || errtext.Outage(text):
		return ""
	default:
		return otherRefusal
	}
}

const otherRefusal = "the server refuses a command or a script: see Loaded.CacheErr"

// noteMistake counts and logs the error of one key, if it is a mistake. A service that goes on without its cache would
// otherwise hide it.
func (c *Cache) noteMistake(err error) {
	if what := mistake(err); what != "" && c.opts.Wait > 0 {
		c.counters.mistakes.Add(1)
		c.warn(what)
	}
}

// warn logs a problem of the cache.
func (c *Cache) warn(problem string) { c.log("slotmesh: loader cannot use the cache", problem) }

// warnOfLoad logs the error of a query that no caller gets. Close ends queries on purpose.
func (c *Cache) warnOfLoad(problem string, err error) {
	if c.opts.LoadTimeout > 0 && c.group.context().Err() == nil {
		c.log("slotmesh: a load failed, and no caller got its error", problem, "error", err)
	}
}

// log logs each problem about once a minute.
func (c *Cache) log(message, problem string, details ...any) {
	now := time.Now()
	last, seen := c.logged.LoadOrStore(problem, now)
	if !seen || (now.Sub(last.(time.Time)) >= time.Minute && c.logged.CompareAndSwap(problem, last, now)) {
		cmp.Or(c.opts.Logger, slog.Default()).Warn(message, append([]any{"problem", problem}, details...)...)
	}
}

// replyText returns the error reply of a server that err wraps, or "".
func replyText(err error) string {
	if reply, ok := errors.AsType[redis.Error](err); ok {
		return reply.Error()
	}
	return ""
}
