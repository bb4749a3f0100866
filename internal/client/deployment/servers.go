// Package deployment has what a client knows of its servers: the slot map, the nodes and the subscriptions. It connects
// the packages topology, node and pubsub, and publishes each change as a [Snapshot].
//
// A Snapshot chooses the node that gets a request. A write goes to the master of its shard. For a read, [Snapshot.Reader]
// chooses among the nodes of the shard, by their role, health, zone and latency.
//
// The package knows nothing of calls and their retries.
package deployment

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/cache"
	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/pubsub"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Pools return the options for the connections to an address. They must not block.
type Pools struct {
	Node, Sentinel func(addr string) node.PoolOptions
}

// Options are what Servers need from their router.
type Options struct {
	Config *config.Config
	Pools  Pools
	Life   *lifetime.Lifetime
	Cache  *cache.Store // nil without a client-side cache
	Events Events

	// Query sends the commands to n in one write, without retries. It stores error replies in their commands, and returns an
	// error only if a reply is missing.
	Query func(ctx context.Context, n *node.Node, via Via, cmds ...redis.Cmder) error
	// Decode stores a reply in cmd, and returns its error.
	Decode func(cmd redis.Cmder, reply []byte) error
	// Retries reports whether the router would send a command again after this error reply.
	Retries func(reply string) bool
	// ParseError parses an error reply of the node at addr.
	ParseError func(reply, addr string) pubsub.Reply
	// Faults is the number of kinds of failure that each node counts.
	Faults int
}

// Via says which connection a query takes. The zero value is one of its own, where it cannot queue behind stuck commands.
type Via struct {
	Oldest     bool // the oldest connection that commands share
	Identifies bool // the connection must learn the run ID of its server
}

// Events are the functions that Servers report to. All are required, and routing.Trace describes them.
type Events struct {
	Loaded          func(err error) // like Refresh, but before any waiting call is woken
	MapChanged      func(slotmap.Delta)
	Refresh         func(slots *slotmap.Map, took time.Duration, err error)
	Health          func(*node.Node, node.HealthChange)
	Breaker         func(at node.Endpoint, from, to node.BreakerState)
	ForeignNode     func(addr, id string)
	BadReplica      func(defect error)
	NewCluster      func(seeds []string)
	SentinelRefused func(addr string, err error)
}

// Servers are the slot map, the nodes and the subscriptions of one client. They are safe for concurrent use.
type Servers struct {
	Topology *topology.Tracker
	Nodes    *node.Set
	PubSub   *pubsub.Hubs
	Notices  node.BugNotices

	opts   Options
	config *config.Config
	life   *lifetime.Lifetime

	snapshot   atomic.Pointer[Snapshot] // nil before the first slot map
	firstRules topology.Rules           // the rules until then
	changes    notifier                 // see NextChange
	lost       lostNodes

	sentinels    *node.Set
	subscribed   atomic.Bool               // there has been a connection for subscriptions
	metMaster    atomic.Bool               // a seed has led to a master, so the address of a plain server is not meant to lead to a replica
	renewedAt    atomic.Pointer[time.Time] // last renewal of the credentials, or the start of the client; zero if one is due
	zoning       atomic.Bool               // a goroutine is querying availability zones
	warnedOfZone atomic.Bool               // see warnOfZone

	loads       notifier                    // wakes the callers that wait for the first slot map, after each attempt to load it
	requested   atomic.Value                // the channel of loads for which an attempt was last requested
	refreshedAt atomic.Pointer[time.Time]   // start time of the last attempt
	loadError   atomic.Pointer[error]       // why the last attempt failed; nil after a successful load
	refusal     atomic.Pointer[loadRefusal] // last permanent error from loading the first slot map, or nil
}

// New returns Servers without a slot map. The caller must call Close.
func New(opts Options) *Servers {
	s := &Servers{opts: opts, config: opts.Config, life: opts.Life}
	s.Nodes, s.sentinels = node.NewSet(s.newNode), node.NewSet(s.newSentinel)
	s.lost.left = make(map[string]time.Time)
	s.renewedAt.Store(new(time.Now()))
	built := make(chan struct{})
	s.Topology = s.newTopology(built)
	s.firstRules = s.Topology.Rules(nil)
	s.PubSub = s.newPubSub()
	s.Topology.Subscribe(s.mapChanged)
	close(built)
	return s
}

// mapChanged puts a new slot map to use.
func (s *Servers) mapChanged(d slotmap.Delta) {
	snap := s.newSnapshotOf(d.To)
	if snap == nil {
		return
	}
	snap.Rules = s.Topology.Rules(d.To)
	if snap.Rules.DemotesFromOutside {
		s.leaveDemoted(d)
	}
	s.noteLost(d)
	s.snapshot.Store(snap)
	if s.opts.Cache != nil {
		s.opts.Cache.MapChanged(d)
	}
	s.changes.notify()
	s.PubSub.SetSlots(d.To)
	for _, n := range s.Nodes.All() {
		abortReplaced(n, snap)
	}
	s.opts.Events.MapChanged(d)
	s.learnZones()
}

// Snapshot returns the current slot map with its nodes and rules, or nil before the first one.
func (s *Servers) Snapshot() *Snapshot { return s.snapshot.Load() }

// Rules returns the current rules, also before the first slot map. The caller must not change them.
func (s *Servers) Rules() *topology.Rules {
	if snap := s.snapshot.Load(); snap != nil {
		return &snap.Rules
	}
	return &s.firstRules
}

// NextChange returns a channel that is closed when the slot map changes or a node recovers.
func (s *Servers) NextChange() <-chan struct{} { return s.changes.next() }

// SlotMap returns the current slot map, or nil.
func (s *Servers) SlotMap() *slotmap.Map {
	if snap := s.snapshot.Load(); snap != nil {
		return snap.Slots
	}
	return nil
}

// Close ends the subscriptions and the loads of the slot map, and then closes the connections of all nodes.
func (s *Servers) Close() {
	s.PubSub.Close()
	s.Topology.Close()
	s.Nodes.Close()
	s.sentinels.Close()
}

// A notifier wakes all waiting callers when something changes, such as the slot map or the health of a node.
type notifier struct {
	mu      sync.Mutex
	changed chan struct{} // closed by the next call of `notify`; nil if no caller waits
}

// next returns a channel that is closed at the next change.
func (n *notifier) next() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed == nil {
		n.changed = make(chan struct{})
	}
	return n.changed
}

// notify wakes all callers that wait for a change.
func (n *notifier) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed != nil {
		close(n.changed)
		n.changed = nil
	}
}

// Closed reports whether the client is closed.
func (s *Servers) Closed() bool { return s.life.Closed() }
