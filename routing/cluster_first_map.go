package routing

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Ready sends PING to every master at the same time, over the connections that commands use. It returns nil if all
// masters reply. It gives up when ctx ends or a retry limit of the Policy is reached. In that case, the error names
// the masters that have not replied.
func (r *Router) Ready(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	cmd := redis.NewStatusCmd(ctx, "ping")
	if err := r.awaitSlotMap(ctx); err != nil {
		return refuse(cmd, err)
	}
	ping, _ := command.Lookup("ping")
	all := *ping
	all.Request, all.Response = command.AllShards, command.AllSucceeded
	masters, ok := r.splitByMaster(cmd, &all)
	if !ok {
		return refuse(cmd, ErrUncovered)
	}
	r.RunMany(ctx, masters.requests)
	return masters.finish()
}

// awaitSlotMap waits until there is a slot map. With Options.Lazy, this is where the first map is loaded.
//
// If no node replies, it retries as long as the Policy and ctx allow. This lets a service start before its cluster. It
// does not retry if all nodes refuse for a permanent reason, such as a wrong password.
//
// Concurrent callers share each attempt, so more callers do not cause more load on the seeds. Attempts are at least
// slotmap.CacheOptions.MinInterval apart.
func (r *Router) awaitSlotMap(ctx context.Context) error {
	var retries queryRetries
	var end time.Time // time when MaxWait expires; zero during the first attempt
	for r.snapshot.Load() == nil {
		if last := r.refusal.Load(); last != nil && time.Since(last.at) < refusalLasts {
			return last.err
		}
		ended := r.loads.next()
		r.topology.RefreshSoon()
		if err := r.await(ctx, ended, end); err != nil {
			return r.withLoadError(err)
		}
		changed, failure := r.changes.next(), r.loadError.Load()
		switch {
		case failure == nil || r.snapshot.Load() != nil:
			continue
		case isPermanent(*failure):
			r.refusal.Store(&loadRefusal{*failure, time.Now()})
			return *failure
		case errors.Is(*failure, slotmap.ErrClosed):
			return ErrClosed
		}
		var step Step
		switch step, end = retries.next(r.limitWait(ctx), r.policy); {
		case step.TooLong:
			return waitError{*failure}
		case step.Action == Stop:
			return *failure
		}
		if err := r.wait(ctx, time.Now().Add(step.Pause), changed); err != nil {
			return r.withLoadError(err)
		}
	}
	return nil
}

// withLoadError adds the last error from loading the slot map to err, if err is a context error. It returns other
// errors unchanged.
func (r *Router) withLoadError(err error) error {
	if last := r.loadError.Load(); last != nil && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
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
