package routing

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// newTopology creates the Tracker that keeps the router's slot map up to date. It does not load a map.
//
// The caller must close the channel `built` once the router is fully initialized. The Tracker waits for this before
// its first query, so that a periodic refresh cannot use a partly initialized router.
func (r *Router) newTopology(built <-chan struct{}) *topology.Tracker {
	refresh := r.opts.Refresh
	refresh.OnRefresh = r.refreshed
	query := func(ctx context.Context, addr string, cmd redis.Cmder) error {
		<-built
		return r.query(ctx, addr, cmd)
	}
	return topology.New(topology.Options{
		Seeds:            r.opts.Seeds,
		Load:             r.opts.LoadSlotMap,
		AllowStandalone:  r.opts.AllowStandalone,
		Standalone:       r.opts.Standalone && !r.opts.AllowStandalone,
		AnyServer:        r.opts.Lazy, // as with NewClient of go-redis
		Sentinel:         r.sentinelOptions(built),
		Endpoint:         r.endpointOptions(),
		StandaloneAdvice: r.standaloneAdvice(),
		SkipClusterCheck: r.opts.SkipClusterCheck,
		NewClusterAfter:  r.opts.NewClusterAfter,
		TryConnect:       r.tryConnect,
		Reconnect:        r.reconnect,
		OnForeignNode:    func(addr, id string) { r.trace.foreignNode(ForeignNode{Addr: addr, ID: id}) },
		OnNewCluster:     r.leaveOldCluster,
		Query:            query,
		Available:        r.nodes.IsUp,
		Temporary:        func(err error) bool { return rules[replied(err).fault].retry },
		NeedsTakeover:    r.needsTakeover,
		Go:               func(f func(context.Context)) { r.spawn(func() { f(r.ctx) }) },
		Refresh:          refresh,
	})
}

// query sends cmd directly to the node at addr, ignoring slots, and returns cmd.Err(). It uses a separate connection,
// so that cmd does not queue behind stuck commands.
func (r *Router) query(ctx context.Context, addr string, cmd redis.Cmder) error {
	if err := r.queryNode(ctx, r.nodes.Master(addr), ownConnection, cmd); err != nil {
		return err
	}
	return cmd.Err()
}

// ownConnection are the flags of a query that must not queue behind commands.
const ownConnection = Repeatable | Exclusive

// queryNode is like query, for several commands in one write. It stores error replies in their commands, and returns an
// error only if a reply is missing. If n is nil, the router is closed.
func (r *Router) queryNode(ctx context.Context, n *node.Node, flags OpFlags, cmds ...redis.Cmder) error {
	if n == nil {
		return ErrClosed
	}
	ops := make(opRound, len(cmds))
	e := r.exchanges.get(n)
	e.carry(&ops, ReadMaster, false)
	for i, cmd := range cmds {
		ops[i] = &Op{Cmd: cmd, Slot: AnySlot, Flags: flags}
		to := ops.route(i)
		e.add(i, &to)
	}
	e.query, e.oldest = flags == ownConnection, flags != ownConnection
	e.start()
	r.finish(ctx, e, nil)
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
func (r *Router) needsTakeover(master string) bool {
	snap := r.snapshot.Load()
	if snap == nil {
		return false
	}
	i, ok := snap.Index[master]
	return ok && !snap.Masters[i].IsUp() && snap.Masters[i].Pool.InDemand()
}

// watchTakeover starts to watch the replicas of n, to find out which one takes over the slots of n. It does nothing if
// n is a replica.
func (r *Router) watchTakeover(n *node.Node) {
	if !n.Replica {
		r.topology.WatchTakeover(n.Addr)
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
func (r *Router) refreshOldMap(ctx context.Context) {
	if last := r.refreshedAt.Load(); !r.hasSlots() || last != nil && time.Since(*last) < oldMapAge {
		return
	}
	r.tryRefresh(ctx)
}

// tryRefresh reloads the slot map, but waits for it only up to oldMapPatience.
func (r *Router) tryRefresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, oldMapPatience)
	defer cancel()
	_ = r.topology.Refresh(ctx)
}

// The method `refreshed` is called after each attempt to load the slot map.
func (r *Router) refreshed(slots *slotmap.Map, took time.Duration, err error) {
	begun := time.Now().Add(-took)
	r.refreshedAt.Store(&begun)
	if err != nil {
		r.stats.refreshErrors.Add(1)
		r.loadError.Store(&err)
	} else {
		r.stats.refreshes.Add(1)
		r.loadError.Store(nil)
	}
	r.loads.notify()
	r.nodes.Sweep()
	r.sentinels.Sweep()
	r.learnZones()
	r.trace.refresh(Refresh{Map: slots, Took: took, Err: err})
}

// standaloneAdvice says how a client can use a server without cluster mode. Package slotmesh sets Options.Lazy for
// clients that were created from the options of go-redis, which have no field AllowStandalone.
func (r *Router) standaloneAdvice() string {
	if r.opts.Lazy {
		return "NewClient, or NewUniversalClient without IsClusterMode,"
	}
	return "Options.AllowStandalone"
}
