package routing

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/placement"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

var (
	// errNodeLeft means that the node left the cluster before the op was sent to it.
	errNodeLeft = errors.New("node left the cluster")

	// errReplaced means that a node did not reply and that another node has taken over its slots.
	errReplaced = errors.New("the node answered nothing, and another has taken its place")
)

// IsBackgroundDial reports whether the Router is dialing for its own use: to probe an unavailable node, or to send
// its own queries. No command waits for these dials. Pass the context that your dialer receives.
func IsBackgroundDial(ctx context.Context) bool { return node.IsBackground(ctx) }

// newNode returns a node that has no connections yet.
func (cl *cluster) newNode(at node.Endpoint) *node.Node {
	var n *node.Node
	pool := cl.checkedPoolOptions(at.Addr)
	dial := pool.Dial
	pool.OnChange = func(c node.HealthChange) { cl.healthChanged(n, c) }
	if pool.Handshake.CheckRole = cl.opts.MasterName != ""; pool.Handshake.CheckRole && !at.Replica {
		pool.Dial = cl.confirming(pool.Dial, func(ask func()) { n.Confirming.Time(ask) })
	}
	if cl.cache != nil {
		pool.NewTracker = func() node.Tracker { return cl.cache.NewLink(at.Addr, at.Replica) }
	}
	n = node.New(at, node.Options{
		Pool:             pool,
		RetryBudget:      cl.opts.RetryBudget,
		BreakerFailures:  cl.opts.BreakerFailures,
		BreakerTolerates: cl.breakerTolerates,
		OnBreakerChange: func(from, to node.BreakerState) {
			cl.trace.breaker(BreakerChange{Addr: at.Addr, Replica: at.Replica, From: BreakerState(from), To: BreakerState(to)})
		},
		OnReadOnlyReply: cl.topology.FollowEndpoint,
		Faults:          int(faults),
	})
	n.Dial = dial
	n.Pool.ShareConnectTime(&cl.nodes.ConnectTime)
	return n
}

// newSnapshotOf builds a placement.Snapshot for a new slot map. It returns nil if the router is closed.
func (cl *cluster) newSnapshotOf(slots *slotmap.Map) (snap *placement.Snapshot) {
	addrs := make(map[string]bool)
	for _, n := range slots.Nodes() {
		addrs[n.Addr] = true
	}
	cl.nodes.Update(addrs, func(serving func(node.Endpoint) *node.Node) {
		snap = placement.NewSnapshot(slots, cl.opts.Zone, cl.opts.NearestTolerance, serving)
	})
	if snap != nil && cl.opts.ZoneOf != nil {
		for _, n := range snap.Nodes {
			if zone := cl.opts.ZoneOf(n.Addr); zone != "" {
				n.SetZone(zone)
			}
		}
	}
	return snap
}

// healthChanged is called when the health of n has changed.
func (cl *cluster) healthChanged(n *node.Node, c node.HealthChange) {
	cl.trace.health(n, c.To, c.Down, c.Cause)
	if c.To == node.Up {
		cl.recovered(n)
		return
	}
	snap := cl.snapshot.Load()
	if snap == nil {
		return // there is no slot map to refresh yet; the initial load tries the other seeds
	}
	if c.From == node.Up {
		cl.topology.RefreshSoon()
	}
	abortReplaced(n, snap)
	cl.watchTakeover(n)
}

// recovered wakes the calls that wait for n.
func (cl *cluster) recovered(n *node.Node) {
	n.Recoveries.Add(1)
	cl.changes.notify()
}

// abortReplaced interrupts the calls that wait for the node n, if n has been replaced. The calls can then go to the
// new node. A node counts as replaced if an earlier slot map listed it, but snap does not list it in the same role
// (master or replica).
//
// A node that still answers keeps its calls: it ends them itself, with a reply that proves that they have not run.
func abortReplaced(n *node.Node, snap *placement.Snapshot) {
	switch {
	case !n.Served() || snap.Has(n):
	case n.IsUp():
		n.Pool.ProbeForBlocked()
	default:
		n.Pool.Abort(errReplaced)
	}
}

// If a node did not report its availability zone, it is queried again after zoneRetry. Each further pause is twice as
// long, up to maxZoneRetry.
const (
	zoneRetry    = 5 * time.Second
	maxZoneRetry = 5 * time.Minute
)

// learnZones starts a goroutine that asks nodes for their availability zones until all zones are known.
// It does nothing unless Options.Zone is set.
func (cl *cluster) learnZones() {
	if cl.opts.Zone == "" || cl.snapshot.Load() == nil || cl.zoning.Swap(true) {
		return
	}
	cl.life.spawn(func(ctx context.Context) {
		for pause := zoneRetry; !cl.queryZones(ctx, cl.snapshot.Load()); pause = min(2*pause, maxZoneRetry) {
			if cl.life.wait(ctx, time.Now().Add(pause), nil) != nil {
				return
			}
		}
		cl.zoning.Store(false)
		if len(cl.snapshot.Load().WithoutZone()) > 0 { // a new slot map may have added nodes since the last query
			cl.learnZones()
		}
	})
}

// queryZones queries the unknown zones, and reports whether all zones are known afterwards.
func (cl *cluster) queryZones(ctx context.Context, snap *placement.Snapshot) (all bool) {
	unknown := snap.WithoutZone()
	if len(unknown) == 0 {
		return true
	}
	addrs := make([]string, len(unknown))
	nodes := make(map[string]*node.Node, len(unknown))
	for i, n := range unknown {
		addrs[i], nodes[n.Addr] = n.Addr, n
	}
	cl.topology.QueryZones(ctx, addrs, func(addr, zone string) { nodes[addr].SetZone(zone) })
	return len(snap.WithoutZone()) == 0
}

// ErrForeignNode means that a node's address leads to a server outside the cluster. The command was not sent.
var ErrForeignNode = topology.ErrForeignNode

// errOldCluster is the reason for closing the old connections when the Router switches to a new cluster.
var errOldCluster = errors.New("a new cluster has replaced the cluster of this node")

// checkedPoolOptions returns the options for connections to addr. Their handshake checks that the node belongs to the
// cluster.
func (cl *cluster) checkedPoolOptions(addr string) node.PoolOptions {
	pool := cl.opts.poolOptions(addr)
	// Refresh the slot map whenever the node rejects a handshake, because the address may now belong to another
	// cluster with a different password. CheckNode cannot detect that case, because it runs only after a successful
	// authentication.
	pool.Handshake.OnRefusal = cl.topology.RefreshSoon
	if !cl.topology.ChecksNodes() {
		return pool
	}
	pool.Handshake.CheckNode = func(ctx context.Context, id string, send node.Send) error {
		return cl.topology.CheckNode(ctx, addr, id, func(ctx context.Context, cmd redis.Cmder) error {
			reply, err := send(ctx, cmd.Args())
			if err != nil {
				return err
			}
			return cl.decoder.Reply(cmd, reply, false)
		})
	}
	return pool
}

// tryConnect opens a connection to addr and closes it again, even if the node is marked as unavailable.
func (cl *cluster) tryConnect(ctx context.Context, addr string) error {
	stream, _, err := node.OpenStream(ctx, cl.checkedPoolOptions(addr))
	if err != nil {
		return err
	}
	return stream.Close()
}

// reconnect replaces the connections to addr, so that new handshakes check again whether the node belongs to the
// cluster.
func (cl *cluster) reconnect(addr string) {
	for _, n := range cl.nodes.All() {
		if n.Addr == addr {
			n.Pool.ReconnectNow()
		}
	}
}

// leaveOldCluster closes all connections when the Router switches to a new cluster. A node of the old cluster may only
// be frozen. If its connections stayed open, it could answer commands again when it resumes.
func (cl *cluster) leaveOldCluster(seeds []string) {
	for _, n := range cl.nodes.All() {
		n.Pool.ReconnectNow()
		n.Pool.Abort(errOldCluster)
	}
	cl.trace.newCluster(NewCluster{Seeds: seeds})
}
