package deployment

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

// A Retry allows another attempt to load the first slot map.
type Retry struct {
	Pause time.Duration // before the attempt
	End   time.Time     // when to stop waiting for it; zero for no limit
}

// AwaitSlotMap waits until there is a slot map. It loads the first one if necessary.
//
// If no node replies, it retries as long as `next` and ctx allow. This lets a service start before its cluster. It
// does not retry if all nodes refuse for a permanent reason, such as a wrong password.
//
// Concurrent callers share each attempt, so more callers do not cause more load on the seeds. Attempts are at least
// slotmap.CacheOptions.MinInterval apart.
func (s *Servers) AwaitSlotMap(ctx context.Context, next func(failure error) (Retry, error)) error {
	var end time.Time // zero during the first attempt
	for s.snapshot.Load() == nil {
		if last := s.refusal.Load(); last != nil && time.Since(last.at) < RefusalLasts {
			return last.err
		}
		ended := s.loads.next()
		if s.requested.Swap(ended) != ended { // a request during the attempt would cause a second one
			s.Topology.RefreshSoon()
		}
		if err := s.life.Await(ctx, ended, end); err != nil {
			return s.withLoadError(err)
		}
		changed, failure := s.changes.next(), s.loadError.Load()
		switch {
		case failure == nil || s.snapshot.Load() != nil:
			continue
		case s.isPermanent(*failure):
			s.refusal.Store(&loadRefusal{*failure, time.Now()})
			return *failure
		case errors.Is(*failure, slotmap.ErrClosed):
			return redis.ErrClosed
		}
		retry, err := next(*failure)
		if err != nil {
			return err
		}
		end = retry.End
		if err := s.life.Wait(ctx, time.Now().Add(retry.Pause), changed); err != nil {
			return s.withLoadError(err)
		}
	}
	return nil
}

// withLoadError adds the last error from loading the slot map to err, if err is a context error. It returns other
// errors unchanged.
func (s *Servers) withLoadError(err error) error {
	if last := s.loadError.Load(); last != nil && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
		return fmt.Errorf("%w: %w", err, *last)
	}
	return err
}

// A loadRefusal is a permanent error, such as a wrong password, that occurred while the client loaded its first slot
// map.
type loadRefusal struct {
	err error
	at  time.Time
}

// RefusalLasts is how long the client remembers that the first load of the slot map failed with a permanent error,
// such as a wrong password. During this time, new calls fail with the same error and do not connect to the seeds.
const RefusalLasts = 200 * time.Millisecond

// isPermanent reports whether it is pointless to retry a failed load of the slot map. If err has a Permanent method,
// that method decides. Otherwise, the result is true if every node failed with a permanent error, such as a wrong
// password.
func (s *Servers) isPermanent(err error) bool {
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
		if !s.refusesForGood(err) {
			return false
		}
	}
	return true
}

// refusesForGood reports whether a node's error is permanent. This is true of TLS errors, and of error replies that
// the node would send again on a retry, such as WRONGPASS.
func (s *Servers) refusesForGood(err error) bool {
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
	return !s.opts.Retries(answer) || strings.HasPrefix(answer, "NOAUTH ")
}
