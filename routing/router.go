// Package routing sends commands to the nodes of a cluster that serve their slots, and follows the cluster when
// it changes. Applications use package slotmesh, whose Client wraps a [Router]. They come here for these things:
//
//   - Whether a failed command has run: [Error], [Outcome] and [OutcomeOf].
//   - The events of a client: [Trace], and the [Fault] that caused a retry.
//   - The numbers of a client: [Stats] and [NodeStats].
//   - Which nodes get the reads, and what is cached: [ReadFrom] and [CacheOptions].
//   - The keys and the properties of a command: [Keys] and [Lookup].
//
// # How a call runs
//
// Each call to a Router sends a command, a pipeline, a transaction or a batch. The Router finds the slot of each
// command and sends all commands at the same time. Each node gets its commands in one write. A failed command is
// wrapped in an [Op], which holds its retry state. For each op, Policy decides whether it is sent again, when,
// and to which node. The Router repeats these steps in rounds until each command has a reply or an error.
package routing

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/cache"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/counters"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/placement"
	"github.com/slotmesh/slotmesh/internal/client/pubsub"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
	"github.com/slotmesh/slotmesh/internal/client/slotscan"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Router sends commands to the nodes that serve their slots. It is safe for concurrent use. Use New to create one.
type Router struct {
	opts         Options
	policy       Policy
	trace        *Trace
	onSlowCall   atomic.Pointer[[]func(context.Context, Slow)]
	cache        *cache.Store // nil without Options.Cache
	stats        statistics
	topology     *topology.Tracker
	nodes        *node.Set
	sentinels    *node.Set                     // empty without Options.MasterName
	subscribedAt atomic.Pointer[node.Identity] // the plain server that has the subscriptions
	noSlots      atomic.Bool
	decoder      decode.Decoder
	pubsub       *pubsub.Hub
	exchanges    exchanges
	calls        calls
	snapshot     atomic.Pointer[placement.Snapshot]
	next         atomic.Uint64 // counter that distributes commands without keys over the masters

	learned command.Learned // properties of commands that are not in the command table
	loaded  scripts.Loaded  // scripts and functions to load on nodes that do not have them
	scanner *slotscan.Scanner
	sizes   masterSizes // each master's key count, for RANDOMKEY

	keyCursors slotscan.KeyCursors

	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	spawning sync.Mutex     // held while checking `stopped` and calling `spawned.Add`, so that no goroutine starts after Close
	spawned  sync.WaitGroup // background goroutines
	stopped  bool           // no background goroutine may start; guarded by the mutex `spawning`
	perCPU   *counters.PerCPU
	closing  atomic.Bool
	drained  chan struct{} // receives a value when the last call ends during Shutdown

	changes   notifier
	waitLimit *node.WaitLimit
	hedge     placement.HedgeBudget
	zoning    atomic.Bool                 // a goroutine is querying availability zones
	refusal   atomic.Pointer[loadRefusal] // last permanent error from loading the first slot map, or nil
	loadError atomic.Pointer[error]       // why the last load of the slot map failed; nil after a successful load
	loads     notifier                    // wakes the callers that wait for the first slot map, after each attempt to load it

	refreshedAt atomic.Pointer[time.Time] // start time of the last attempt to load the slot map
}

// New loads the slot map and returns a Router. If Options.Lazy is set, New does not load the map.
//
// At least one seed must return a map with a served slot. If none does, the error says what went wrong with each seed.
func New(ctx context.Context, opts Options) (*Router, error) {
	if ctx == nil {
		return nil, errors.New("nil context")
	}
	if len(opts.Seeds) == 0 && opts.LoadSlotMap == nil {
		return nil, errors.New("no seed addresses")
	}
	if opts.MasterName != "" && (opts.ConnectSentinel == nil || len(opts.Seeds) == 0) {
		return nil, errors.New("MasterName needs Seeds and ConnectSentinel")
	}
	if opts.Standalone && len(opts.Seeds) != 1 {
		return nil, errors.New("a standalone server must be the only seed")
	}
	if err := contextEnded(ctx); err != nil {
		return nil, err
	}
	r := &Router{opts: opts, cache: newCache(&opts), policy: opts.Policy, trace: opts.Trace, perCPU: new(counters.PerCPU), drained: make(chan struct{}, 1)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.waitLimit = node.NewWaitLimit(opts.MaxWaiting)
	r.noSlots.Store(opts.Standalone || opts.MasterName != "")
	r.hedge.Share = opts.Hedge
	r.scanner = r.newScanner()
	r.exchanges.atEndpoint = r.atEndpoint
	r.nodes, r.sentinels = node.NewSet(r.newNode), node.NewSet(r.newSentinel)
	built := make(chan struct{})
	r.topology = r.newTopology(built)
	r.pubsub = r.newPubSub()
	r.topology.Subscribe(func(d slotmap.Delta) {
		if snap := r.newSnapshotOf(d.To); snap != nil {
			r.leaveDemoted(d)
			if opts.detectsSlots() {
				r.noSlots.Store(r.topology.IsEndpoint(d.To))
			}
			r.snapshot.Store(snap)
			if r.cache != nil {
				r.cache.MapChanged(d)
			}
			r.changes.notify()
			r.pubsub.SetSlots(d.To)
			for _, n := range r.nodes.All() {
				abortReplaced(n, snap)
			}
			r.trace.mapChanged(d)
			r.learnZones()
		}
	})
	close(built)
	if r.cache != nil {
		r.spawn(func() { r.cache.Maintain(r.ctx, r.topology.RefreshSoon) })
	}
	if opts.Lazy {
		return r, nil
	}
	if err := r.topology.LoadFirst(ctx); err != nil {
		r.Close()
		if why := contextEnded(ctx); why != nil && !errors.Is(err, why) {
			err = fmt.Errorf("%w: %w", why, err)
		}
		return nil, err
	}
	return r, nil
}

// SlotMap returns the current slot map. It returns nil if Options.Lazy is set and no slot map was loaded yet.
func (r *Router) SlotMap() *slotmap.Map {
	if snap := r.snapshot.Load(); snap != nil {
		return snap.Slots
	}
	return nil
}

// Refresh loads the slot map and returns when the new map is in use. This takes at most Options.Refresh.Timeout. The
// error is the error of ctx, ErrClosed, or the reason why no node replied. After an error, the Router continues to use
// the old slot map.
func (r *Router) Refresh(ctx context.Context) error {
	if ctx == nil {
		return errors.New("nil context")
	}
	err := r.topology.Refresh(ctx)
	if errors.Is(err, slotmap.ErrClosed) {
		return ErrClosed
	}
	return err
}

// Subscribe calls fn for each change of the slot map, in order and never concurrently. Call the returned function to
// end the subscription.
//
// Before Subscribe returns, fn receives the current map, in a Delta with From == nil.
//
// fn must not block, and must not call any Router method except SlotMap.
func (r *Router) Subscribe(fn func(slotmap.Delta)) (cancel func()) { return r.topology.Subscribe(fn) }

// PoolStats returns connection statistics for all nodes, in the type that go-redis uses:
//   - Hits counts the requests that found an open connection. A pipeline counts once for each node that it uses.
//   - Misses counts the dials.
//   - Timeouts counts the commands that timed out while waiting for a free connection.
//   - IdleConns is the number of free dedicated connections. Commands such as BLPOP use these connections.
//   - StaleConns is always 0.
func (r *Router) PoolStats() *redis.PoolStats {
	stats := poolStats(r.nodes.All())
	stats.Hits = uint32(r.stats.connHits(r.perCPU))
	return stats
}

// enter registers a running call. It returns ErrClosed if the router is closed or shutting down. During
// Shutdown, calls that use a context from Hold are still allowed.
func (r *Router) enter(ctx context.Context) error {
	if ctx == nil {
		return errors.New("nil context")
	}
	r.perCPU.Current().Calls.Add(1)
	if r.closing.Load() && ctx.Value(heldKey{}) != r {
		r.leave()
		return ErrClosed
	}
	return nil
}

// Hold lets a sequence of calls finish during Shutdown. Calls that use the returned context are still allowed after
// Shutdown has begun. Hold fails with ErrClosed if the router is already closed or shutting down.
//
// You must call release() after the last call, and must not use the context afterwards. Calling release() again is
// harmless. Shutdown waits for release(), but Close does not.
func (r *Router) Hold(ctx context.Context) (held context.Context, release func(), err error) {
	if err := r.enter(ctx); err != nil {
		return nil, nil, err
	}
	return context.WithValue(ctx, heldKey{}, r), sync.OnceFunc(r.leave), nil
}

type heldKey struct{}

// leave records that a call has ended.
func (r *Router) leave() {
	if r.perCPU.Current().Ended.Add(1); r.closing.Load() && r.perCPU.Running() == 0 {
		select {
		case r.drained <- struct{}{}:
		default:
		}
	}
}

// Shutdown closes the router gracefully. It rejects new calls, but lets running calls and batches finish.
//
// If ctx ends first, Shutdown closes the router anyway and returns ctx.Err(). If Close is called during the wait,
// Shutdown returns ErrClosed.
func (r *Router) Shutdown(ctx context.Context) error {
	if ctx == nil {
		return errors.New("nil context")
	}
	r.closing.Store(true)
	var err error
	for r.perCPU.Running() > 0 && err == nil {
		select {
		case <-r.drained:
		case <-r.ctx.Done():
			err = ErrClosed
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	r.Close()
	return err
}

// Close ends all calls with ErrClosed and closes all connections. It may be called more than once.
func (r *Router) Close() {
	r.closing.Store(true)
	r.cancel()
	r.pubsub.Close()
	r.topology.Close()
	r.nodes.Close()
	r.sentinels.Close()
	r.spawning.Lock()
	r.stopped = true
	r.spawning.Unlock()
	r.spawned.Wait()
	r.trace.flush()
}

// own registers a goroutine, so that Close waits for it. The goroutine must call r.spawned.Done when it ends.
// If the router is already closed, own returns false, and the goroutine must not start.
func (r *Router) own() bool {
	r.spawning.Lock()
	defer r.spawning.Unlock()
	if r.stopped {
		return false
	}
	r.spawned.Add(1)
	return true
}

// spawn runs f in a background goroutine, and Close waits for that goroutine. After Close, spawn does nothing.
func (r *Router) spawn(f func()) {
	if !r.own() {
		return
	}
	go func() {
		defer r.spawned.Done()
		f()
	}()
}

// Format prints the slot for every verb. Without Format, fmt could print the password of the session's connection.
func (s *Session) Format(f fmt.State, _ rune) {
	_, _ = fmt.Fprintf(f, "routing.Session{slot %d}", s.slot)
}
