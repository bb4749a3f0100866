package routing

import (
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/cache"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/placement"
	"github.com/slotmesh/slotmesh/internal/client/pubsub"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A cluster is what a router knows of its servers: the slot map, the nodes and the subscriptions. It keeps them current with
// queries of its own, and knows nothing of calls and their retries.
type cluster struct {
	// These fields are shared with the router.
	opts      *Options
	life      *lifetime
	trace     *Trace
	stats     *statistics
	decoder   *decode.Decoder
	exchanges *exchanges
	cache     *cache.Store // nil without Options.Cache

	snapshot atomic.Pointer[placement.Snapshot] // nil before the first slot map
	noSlots  atomic.Bool
	changes  notifier // wakes the calls that wait for a new slot map, or for a node to recover

	topology     *topology.Tracker
	nodes        *node.Set
	sentinels    *node.Set // empty without Options.MasterName
	pubsub       *pubsub.Hub
	subscribedAt atomic.Pointer[node.Identity] // the plain server that has the subscriptions
	zoning       atomic.Bool                   // a goroutine is querying availability zones

	loads       notifier                    // wakes the callers that wait for the first slot map, after each attempt to load it
	refreshedAt atomic.Pointer[time.Time]   // start time of the last attempt
	loadError   atomic.Pointer[error]       // why the last attempt failed; nil after a successful load
	refusal     atomic.Pointer[loadRefusal] // last permanent error from loading the first slot map, or nil
}

// start begins to follow the servers. It loads no slot map. The shared fields must be set.
func (cl *cluster) start() {
	cl.noSlots.Store(cl.opts.Standalone || cl.opts.MasterName != "")
	cl.nodes, cl.sentinels = node.NewSet(cl.newNode), node.NewSet(cl.newSentinel)
	built := make(chan struct{})
	cl.topology = cl.newTopology(built)
	cl.pubsub = cl.newPubSub()
	cl.topology.Subscribe(cl.mapChanged)
	close(built)
}

// mapChanged puts a new slot map to use.
func (cl *cluster) mapChanged(d slotmap.Delta) {
	snap := cl.newSnapshotOf(d.To)
	if snap == nil {
		return
	}
	cl.leaveDemoted(d)
	if cl.opts.detectsSlots() {
		cl.noSlots.Store(cl.topology.IsEndpoint(d.To))
	}
	cl.snapshot.Store(snap)
	if cl.cache != nil {
		cl.cache.MapChanged(d)
	}
	cl.changes.notify()
	cl.pubsub.SetSlots(d.To)
	for _, n := range cl.nodes.All() {
		abortReplaced(n, snap)
	}
	cl.trace.mapChanged(d)
	cl.learnZones()
}

// slotMap returns the current slot map, or nil.
func (cl *cluster) slotMap() *slotmap.Map {
	if snap := cl.snapshot.Load(); snap != nil {
		return snap.Slots
	}
	return nil
}

// close ends the subscriptions and the loads of the slot map, and then closes the connections of all nodes.
func (cl *cluster) close() {
	cl.pubsub.Close()
	cl.topology.Close()
	cl.nodes.Close()
	cl.sentinels.Close()
}
