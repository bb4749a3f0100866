// Package cacheaside implements Client.GetOrLoad. It loads a missing key from a source such as a database, and ensures
// that only one caller across all processes does so.
//
// Within a client, the first caller for a key becomes the leader, and the other callers wait for it. The leaders of
// different clients compete for a lock in Redis. The lock is stored in the missing key itself, until the loaded value
// replaces it.
package cacheaside

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A Client sends commands to the cluster.
type Client interface {
	Get(ctx context.Context, key string) (string, error)

	// Eval runs a script. If `repeatable` is true, the script is safe to run twice, so the client may retry it.
	Eval(ctx context.Context, repeatable bool, script, key string, args ...any) (any, error)

	// NotExecuted reports whether the script that returned err has certainly not run.
	NotExecuted(err error) bool

	// Hold makes a graceful shutdown wait until `release` is called. During that shutdown, the client still sends
	// commands that use the returned context.
	Hold(ctx context.Context) (held context.Context, release func(), err error)
}

// A Loader reads a value from its source.
type Loader = func(context.Context) (string, error)

// A Group holds the running loads of one client. The zero value is ready for use.
type Group struct {
	flights sync.Map // maps a key to its *flight
}

// A flight is one caller's attempt to load a key. This caller is called the leader. Other callers that need the key
// wait until the channel `done` is closed, and may then read the result.
type flight struct {
	done    chan struct{}
	revoked chan struct{} // closed if the loading caller loses the lock during its load
	value   string
	err     error
	valid   bool // waiting callers may use the result; false if the leader panicked or its context ended
}

// Get returns the value of the key, and loads it if necessary.
func (g *Group) Get(ctx context.Context, c Client, key string, ttl time.Duration, load Loader) (string, error) {
	value, err := c.Get(ctx, key)
	if !isMissing(err) {
		return value, err
	}
	ctx, release, err := c.Hold(ctx) // a load needs several commands; Hold keeps a shutdown from interrupting the load between two of them
	if err != nil {
		return "", fmt.Errorf("slotmesh: GetOrLoad: %w", err)
	}
	defer release()
	return g.await(ctx, c, key, ttl, load)
}

// isMissing reports whether the error of a GET means that the key has no value. This is the case if the key does not
// exist, or if it holds a lock. A lock is a hash, so GET returns WRONGTYPE for it.
func isMissing(err error) bool { return err == redis.Nil || redis.HasErrorPrefix(err, "WRONGTYPE") }

// await loads a missing key, or waits until another caller has loaded it.
func (g *Group) await(ctx context.Context, c Client, key string, ttl time.Duration, load Loader) (string, error) {
	for waited := false; ; waited = true {
		if waited {
			if value, err := c.Get(ctx, key); !isMissing(err) {
				return value, err
			}
		}
		running, follows := g.flights.LoadOrStore(key, &flight{done: make(chan struct{}), revoked: make(chan struct{})})
		f := running.(*flight)
		if !follows {
			return g.lead(ctx, f, &lock{client: c, key: key, token: rand.Text(), revoked: f.revoked}, ttl, load)
		}
		revoked := f.revoked
		if waited {
			// This call has already waited for an earlier load. So the load f began after this call did, and its
			// result is fresh enough. Wait for that result, even if the caller that runs f loses its lock.
			revoked = nil
		}
		select {
		case <-f.done:
		case <-revoked:
			g.flights.CompareAndDelete(key, f)
			continue
		case <-ctx.Done():
			return "", waitError(ctx)
		}
		// Ignore the result of the first load that this call waits for. That load may have begun before the call, so
		// it could miss a change that the caller made in the database just before calling. Every later load begins
		// after the call, and therefore sees the change.
		if f.valid && waited {
			return f.value, f.err
		}
	}
}

func (g *Group) lead(ctx context.Context, f *flight, l *lock, ttl time.Duration, load Loader) (string, error) {
	defer close(f.done)
	defer g.flights.CompareAndDelete(l.key, f)
	var locked bool
	if f.value, locked, f.err = l.acquire(ctx); locked {
		f.value, f.err = l.load(ctx, ttl, load)
	}
	// This caller loads the key for all waiting callers. If this caller times out, the others must not get its error,
	// because their deadlines may be later.
	//
	// Checking ctx.Err is not enough to detect the timeout. If too little time is left for a retry, the client returns
	// DeadlineExceeded before ctx ends.
	ownDeadline := !locked && errors.Is(f.err, context.DeadlineExceeded)
	f.valid = f.err == nil || ctx.Err() == nil && !ownDeadline
	return f.value, f.err
}

func waitError(ctx context.Context) error {
	return fmt.Errorf("slotmesh: GetOrLoad: waiting for the load of another caller: %w", ctx.Err())
}
