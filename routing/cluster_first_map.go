package routing

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/slotmap"
)

// awaitSlotMap waits until there is a slot map. With Options.Lazy, this is where the first map is loaded.
//
// If no node replies, it retries as long as the Policy and ctx allow. This lets a service start before its cluster. It
// does not retry if all nodes refuse for a permanent reason, such as a wrong password.
//
// Concurrent callers share each attempt, so more callers do not cause more load on the seeds. Attempts are at least
// slotmap.CacheOptions.MinInterval apart.
func (cl *cluster) awaitSlotMap(ctx context.Context) error {
	var retries queryRetries
	var end time.Time // time when MaxWait expires; zero during the first attempt
	for cl.snapshot.Load() == nil {
		if last := cl.refusal.Load(); last != nil && time.Since(last.at) < refusalLasts {
			return last.err
		}
		ended := cl.loads.next()
		cl.topology.RefreshSoon()
		if err := cl.life.await(ctx, ended, end); err != nil {
			return cl.withLoadError(err)
		}
		changed, failure := cl.changes.next(), cl.loadError.Load()
		switch {
		case failure == nil || cl.snapshot.Load() != nil:
			continue
		case isPermanent(*failure):
			cl.refusal.Store(&loadRefusal{*failure, time.Now()})
			return *failure
		case errors.Is(*failure, slotmap.ErrClosed):
			return ErrClosed
		}
		var step Step
		switch step, end = retries.next(cl.limitWait(ctx), cl.opts.Policy); {
		case step.TooLong:
			return waitError{*failure}
		case step.Action == Stop:
			return *failure
		}
		if err := cl.life.wait(ctx, time.Now().Add(step.Pause), changed); err != nil {
			return cl.withLoadError(err)
		}
	}
	return nil
}

// withLoadError adds the last error from loading the slot map to err, if err is a context error. It returns other
// errors unchanged.
func (cl *cluster) withLoadError(err error) error {
	if last := cl.loadError.Load(); last != nil && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
		return fmt.Errorf("%w: %w", err, *last)
	}
	return err
}

// A loadRefusal is a permanent error, such as a wrong password, that occurred while the router loaded its first slot
// map.
type loadRefusal struct {
	err error
	at  time.Time
}

// refusalLasts is how long the router remembers that the first load of the slot map failed with a permanent error,
// such as a wrong password. During this time, new calls fail with the same error and do not connect to the seeds.
const refusalLasts = 200 * time.Millisecond

// isPermanent reports whether it is pointless to retry a failed load of the slot map. If err has a Permanent method,
// that method decides. Otherwise, the result is true if every node failed with a permanent error, such as a wrong
// password.
func isPermanent(err error) bool {
	if e, ok := errors.AsType[interface {
		error
		Permanent() bool
	}](err); ok {
		return e.Permanent()
	}
	nodes, ok := errors.AsType[interface {
		error
		Unwrap() []error
	}](err)
	if !ok {
		return false
	}
	for _, err := range nodes.Unwrap() {
		if !refusesForGood(err) {
			return false
		}
	}
	return true
}

// refusesForGood reports whether a node's error is permanent. This is true of TLS errors, and of error replies that
// the node would send again on a retry, such as WRONGPASS.
func refusesForGood(err error) bool {
	if node.IsTLSError(err) {
		return true
	}
	var answer string
	if reply, ok := errors.AsType[redis.Error](err); ok {
		answer = reply.Error()
	} else if refusal, ok := errors.AsType[*node.HandshakeError](err); ok {
		answer = refusal.Answer
	} else {
		return false
	}
	return !rules[parseReply(answer).fault].retry || strings.HasPrefix(answer, "NOAUTH ")
}
