package routing

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// newTopology creates the Tracker that keeps the slot map up to date. It does not load a map.
//
// The caller must close the channel `built` once the cluster is fully initialized. The Tracker waits for this before
// its first query, so that a periodic refresh cannot use a partly initialized one.
func (cl *cluster) newTopology(built <-chan struct{}) *topology.Tracker {
	refresh := cl.opts.Refresh
	refresh.OnRefresh = cl.refreshed
	query := func(ctx context.Context, addr string, cmd redis.Cmder) error {
		<-built
		return cl.query(ctx, addr, cmd)
	}
	firstDial := 2 * cmp.Or(cl.opts.poolOptions("").DialTimeout, defaultDialTimeout) // with its handshake
	return topology.New(topology.Options{
		Seeds:            cl.opts.Seeds,
		Load:             cl.opts.LoadSlotMap,
		AllowStandalone:  cl.opts.AllowStandalone,
		Standalone:       cl.opts.Standalone && !cl.opts.AllowStandalone,
		AnyServer:        cl.opts.Lazy, // as with NewClient of go-redis
		Sentinel:         cl.sentinelOptions(built),
		Endpoint:         cl.endpointOptions(),
		StandaloneAdvice: cl.standaloneAdvice(),
		SkipClusterCheck: cl.opts.SkipClusterCheck,
		NewClusterAfter:  cl.opts.NewClusterAfter,
		TryConnect:       cl.tryConnect,
		Reconnect:        cl.reconnect,
		OnForeignNode:    func(addr, id string) { cl.trace.foreignNode(ForeignNode{Addr: addr, ID: id}) },
		OnNewCluster:     cl.leaveOldCluster,
		Query:            query,
		TimeToConnect:    func() time.Duration { return cl.nodes.ConnectTime.Or(firstDial) },
		Available:        cl.nodes.IsUp,
		Temporary:        func(err error) bool { return rules[replied(err).fault].retry },
		NeedsTakeover:    cl.needsTakeover,
		Go:               func(f func(context.Context)) { cl.life.spawn(f) },
		Refresh:          refresh,

		PrefersStandalone: cl.opts.detectsSlots(),
	})
}

// query sends cmd directly to the node at addr, ignoring slots, and returns cmd.Err(). It uses a separate connection,
// so that cmd does not queue behind stuck commands.
func (cl *cluster) query(ctx context.Context, addr string, cmd redis.Cmder) error {
	if err := cl.queryNode(ctx, cl.nodes.Master(addr), ownConnection, cmd); err != nil {
		return err
	}
	return cmd.Err()
}

// ownConnection are the flags of a query that must not queue behind commands.
const ownConnection = Repeatable | Exclusive

// queryNode is like query, for several commands in one write. It stores error replies in their commands, and returns an
// error only if a reply is missing. If n is nil, the router is closed.
func (cl *cluster) queryNode(ctx context.Context, n *node.Node, flags OpFlags, cmds ...redis.Cmder) error {
	if n == nil {
		return ErrClosed
	}
	ops := make(opRound, len(cmds))
	e := cl.exchanges.get(n)
	e.carry(&ops, ReadMaster, false)
	for i, cmd := range cmds {
		ops[i] = &Op{Cmd: cmd, Slot: AnySlot, Flags: flags}
		to := ops.route(i)
		e.add(i, &to)
	}
	e.query, e.oldest = flags == ownConnection, flags != ownConnection
	e.identifies = e.oldest && cl.subscribedAt.Load() != nil // for EndpointOptions.OnMaster
	e.start()
	_ = e.wait(ctx) // the ops get this error
	e.finish(cl.decoder, nil)
	cl.exchanges.put(e)
	for _, op := range ops {
		if !op.res.answered && op.res.err != nil {
			return op.res.err
		}
		op.Cmd.SetErr(op.res.err)
	}
	return nil
}

// needsTakeover reports whether callers are waiting for a failover of the given master. Three things must be true:
// the master is unavailable, it is still in the slot map, and callers want to use it.
func (cl *cluster) needsTakeover(master string) bool {
	snap := cl.snapshot.Load()
	if snap == nil {
		return false
	}
	i, ok := snap.Index[master]
	return ok && !snap.Masters[i].IsUp() && snap.Masters[i].Pool.InDemand()
}

// watchTakeover starts to watch the replicas of n, to find out which one takes over the slots of n. It does nothing if
// n is a replica.
func (cl *cluster) watchTakeover(n *node.Node) {
	if !n.Replica {
		cl.topology.WatchTakeover(n.Addr)
	}
}

// Limits for refreshOldMap, which reloads a slot map that is older than oldMapAge. It waits up to oldMapPatience for
// the new map.
const (
	oldMapAge      = time.Second
	oldMapPatience = 2 * time.Second
)

// refreshOldMap reloads the slot map if the last attempt to load it is older than oldMapAge. If the reload fails, the
// current map stays in use.
//
// Call it before a command that runs on all nodes. With an old map, the command would silently skip a new node. Such a
// command has no keys, so no MOVED reply would show that the map is outdated. Without slots there is only one
// master, and the command must not wait for Sentinels.
func (cl *cluster) refreshOldMap(ctx context.Context) {
	if last := cl.refreshedAt.Load(); !cl.hasSlots() || last != nil && time.Since(*last) < oldMapAge {
		return
	}
	cl.tryRefresh(ctx)
}

// tryRefresh reloads the slot map, but waits for it only up to oldMapPatience.
func (cl *cluster) tryRefresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, oldMapPatience)
	defer cancel()
	_ = cl.topology.Refresh(ctx)
}

// The method `refreshed` is called after each attempt to load the slot map.
func (cl *cluster) refreshed(slots *slotmap.Map, took time.Duration, err error) {
	begun := time.Now().Add(-took)
	cl.refreshedAt.Store(&begun)
	if err != nil {
		cl.stats.refreshErrors.Add(1)
		cl.loadError.Store(&err)
	} else {
		cl.stats.refreshes.Add(1)
		cl.loadError.Store(nil)
	}
	cl.loads.notify()
	cl.nodes.Sweep()
	cl.sentinels.Sweep()
	cl.learnZones()
	cl.trace.refresh(Refresh{Map: slots, Took: took, Err: err})
}

// standaloneAdvice says how a client can use a server without cluster mode. Package slotmesh sets Options.Lazy for
// clients that were created from the options of go-redis, which have no field AllowStandalone.
func (cl *cluster) standaloneAdvice() string {
	if cl.opts.Lazy {
		return "NewClient, or NewUniversalClient without IsClusterMode,"
	}
	return "Options.AllowStandalone"
}

// nodeName returns the ID of the master at addr, or addr if the slot map has no ID for it. Unlike the address, the ID
// is the same for all clients.
func (cl *cluster) nodeName(addr string) string {
	snap := cl.snapshot.Load()
	if i, ok := snap.Index[addr]; ok {
		return cmp.Or(snap.Slots.Shards()[i].Master.ID, addr)
	}
	return addr
}
