package routing

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/cache"
	"github.com/slotmesh/slotmesh/internal/command"
	"github.com/slotmesh/slotmesh/internal/conn"
	"github.com/slotmesh/slotmesh/internal/node"
	"github.com/slotmesh/slotmesh/internal/resp"
)

// When the fast path handles a cache miss, it sends two commands: PTTL for the key, and then the read itself.
// missReply is the index of the second reply, which answers the read.
const missReply = 1

// fetchFast handles a cache miss on the fast path (see fastCall). It sends cmd to the master and stores the reply in
// the cache. If it returns done == false, nothing was sent.
func (r *Router) fetchFast(ctx context.Context, cmd redis.Cmder, info *command.Info, view *cache.View) (err error, done bool) {
	f := r.fastCalls.get()
	if !r.routeMiss(ctx, cmd, info, f) || !r.submitMiss(ctx, cmd, view, f) {
		r.fastCalls.put(f)
		return nil, false
	}
	f.broken = f.conn.Wait(ctx, &f.wire)
	view.Finish(&f.wire)
	r.noteCacheRead(CacheRead{Op: info.Name, Keys: 1})
	return r.completeMiss(ctx, cmd, f), true
}

// routeMiss routes a cache miss on the fast path. It selects the slot's master and a connection with CLIENT TRACKING.
// It returns false if no such connection is open, or if cmd cannot use the fast path.
func (r *Router) routeMiss(ctx context.Context, cmd redis.Cmder, info *command.Info, f *fastCall) bool {
	args, snap := cmd.Args(), r.snapshot.Load()
	if snap == nil || !fitsFastPath(info, args) || r.trace.times() || r.readFrom(ctx) != ReadMaster {
		return false
	}
	slot, err := command.KeySlot(args[1])
	if err != nil || !tracks(snap, int(slot)) {
		return false
	}
	n := snap.Masters[snap.Slots.Index(slot)]
	if sizes := &n.Pool.Sizes; sizes.InSlot(slot) && sizes.Last(requestHash(slot, cmd)) != node.Small {
		return false
	}
	f.info, f.slot, f.snap, f.node, f.recovered = info, slot, snap, n, n.Recoveries.Load()
	f.conn = n.Pool.IfOpen(node.TrackedLane, true)
	return f.conn != nil && n.Pool.Unavailable() == nil
}

// submitMiss reserves a cache entry for the reply to cmd, and submits cmd to the connection. If it returns false, cmd
// was not submitted, and no entry remains reserved.
func (r *Router) submitMiss(ctx context.Context, cmd redis.Cmder, view *cache.View, f *fastCall) bool {
	x, args := &f.wire, cmd.Args()
	if !view.Reserve(f.info, args, x) {
		return false
	}
	var err error
	x.Request, err = resp.AppendRequest(x.Request, args)
	x.Ends = append(x.Ends, len(x.Request))
	x.WaitsAtOnce, x.Repeatable, x.Risk = true, true, conn.HighRisk
	here := r.perCPU.Current()
	if here.Fast.Add(1)%sampled == 0 {
		f.begun = time.Now()
	}
	// Do not submit cmd if the slot map has changed since routeMiss chose the node. The slot may have moved, and a
	// reply from the slot's former master must not be cached. The comment in sendMisses explains why.
	if err != nil || f.snap != r.snapshot.Load() || !r.admits(ctx) || r.ended(ctx) != nil || f.conn.Submit(x) != nil {
		here.Fast.Add(-1)
		view.Finish(x)
		return false
	}
	return true
}

// completeMiss ends a call that missed the cache: it decodes the node's reply into cmd. If the read has failed or the
// reply is large, it passes the call to r.continueSlow instead.
func (r *Router) completeMiss(ctx context.Context, cmd redis.Cmder, f *fastCall) error {
	x := &f.wire
	if f.broken != nil || x.Largest() >= node.LargeBytes || isErrorReply(x.Reply(missReply)) {
		return r.continueSlow(ctx, cmd, f)
	}
	err := r.decoder.Reply(cmd, x.Reply(missReply), x.CanKeep(missReply))
	if err != nil && err != redis.Nil {
		return r.continueSlow(ctx, cmd, f)
	}
	if !f.begun.IsZero() {
		f.node.Latency.AddSingle(time.Since(f.begun))
		r.stats.slots[f.slot].Add(1)
	}
	r.fastCalls.put(f)
	r.leave()
	return err
}
