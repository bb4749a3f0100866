package routing

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// With Options.Hedge, an exchange whose replies are late is also sent to a second node of its shard. The exchange that is complete
// first supplies all replies, so the reads of one key come from one node, in their order.
//
// The budget limits the second requests. If a stall holds up more reads than it allows, the others wait for their node. A read
// that is slow by nature, such as LRANGE of a long list, can keep both nodes busy, and the second one can be the master.
//
// The size of an exchange chooses the latency with which it is compared. Each of its requests counts towards Options.Hedge, and the
// two copies of a reply count once towards the limit on replies.
//
// Until an exchange is late, its call only waits with a timer. Only then does it need goroutines.

const (
	// minHedge is the minimum time to wait before sending a read to a second node. With a shorter delay, the extra
	// request would cost more than it saves.
	minHedge = time.Millisecond

	// hedgeFactor is how many times its usual latency an exchange may take. With 1, ordinary jitter would make 5 % of the exchanges late.
	// Their copies would seldom win, and would leave no budget for a stall.
	hedgeFactor = 1.5

	// smallRequest is about the size of a read of one key, in bytes. A longer request, such as an MGET of many keys in one slot,
	// takes as long as several.
	smallRequest = 64
)

// A hedgePlan says when an exchange is late, and where it goes then. It is zero unless the exchange may be hedged.
type hedgePlan struct {
	size     int           // see node.UsualLatencies
	patience time.Duration // how long the exchange may take; 0 while its usual latency is unknown
	second   *node.Node    // nil if the exchange is not to be hedged now
	due      time.Time
}

// planHedge sets e.hedge after e has started.
func (r *Router) planHedge(snap *deployment.Snapshot, c *call, e *exchange) {
	if !e.mayBeHedged(c.reads) {
		return
	}
	h, n := &e.hedge, len(e.items)
	r.hedge.Earn(n)
	h.size = max(n, e.requestBatch.Size()/smallRequest)
	usual := e.Node.Usual.For(h.size)
	if usual == 0 {
		return
	}
	h.patience = max(time.Duration(hedgeFactor*float64(usual)), minHedge)
	if r.hedge.Allows(n) {
		shard := snap.Slots.Index(uint16(e.round.slot(e.items[0])))
		h.second = snap.Second(shard, deployment.ReadFrom(c.reads), e.Node, c.roundRobin.Of(snap, shard))
		h.due = e.requestBatch.Began().Add(h.patience)
	}
}

// mayBeHedged reports whether e has been submitted, and has only reads in their first attempt that another node may run too. A read
// of a key that its call writes is not FromReplica.
func (e *exchange) mayBeHedged(from ReadFrom) bool {
	if !e.submitted || e.later != nil || (!e.isOrdinary() && e.slow == nil) || e.Lane.IsHuge() {
		return false
	}
	return !slices.ContainsFunc(e.items, func(i int) bool {
		flags, op := e.round.request(i).Flags, e.round.existingOp(i)
		isCheapRead := flags&(dispatch.FromReplica|dispatch.Exclusive|waitsAtSilentNode) == dispatch.FromReplica
		hasItsNode := e.round.slot(i) == AnySlot || from.wantsMaster(flags) || op.only() != nil
		return !isCheapRead || hasItsNode || (op != nil && op.retry != nil)
	})
}

// isCostly reports whether request i is a costly read. Such a read lacks the flag `waitsAtSilentNode` in the batch of an auto-pipeliner, and
// after a miss in the cache.
func (e *exchange) isCostly(i int) bool { return e.round.request(i).traits&command.Costly != 0 }

// awaitInTime waits for the first of the exchanges. It returns false as soon as any of them is late, or ctx has ended. It also returns
// true if none can become late.
func awaitInTime(ctx context.Context, exchanges []*exchange) bool {
	for first := exchanges[0]; first.isPending(); {
		var due time.Time
		for _, e := range exchanges {
			if e.hedge.second != nil && e.isPending() && (due.IsZero() || e.hedge.due.Before(due)) {
				due = e.hedge.due
			}
		}
		if due.IsZero() {
			break
		}
		left := time.Until(due)
		if left <= 0 || ctx.Err() != nil {
			return false
		}
		first.waitAtMost(ctx, left)
	}
	return true
}

// isPending reports whether e has been submitted, and a wait for its replies would block.
func (e *exchange) isPending() bool { return e.submitted && !e.over && !e.requestBatch.HasResult() }

// waitAtMost is like e.waitFor, but gives nothing up if ctx ends.
func (e *exchange) waitAtMost(ctx context.Context, d time.Duration) {
	e.over, e.broken = e.Conn.WaitAtMost(ctx, e.requestBatch, d)
}

// awaitLate waits until e is late. It returns false if e or ctx has ended before. An exchange is not late while its replies keep arriving:
// they are only large, and a second node would have to send them all.
func (e *exchange) awaitLate(ctx context.Context) bool {
	for received, left := int64(0), time.Until(e.hedge.due); e.isPending(); left = e.hedge.patience {
		e.waitAtMost(ctx, left)
		if !e.isPending() || ctx.Err() != nil {
			break
		}
		before := received
		received = e.Conn.ReceivedBytes(e.requestBatch)
		if received == before {
			return true
		}
	}
	return false
}

// hedged sends the requests of e to a second node as well, if e becomes late. It returns the exchange with which the caller goes on.
func (r *Router) hedged(ctx context.Context, c *call, e *exchange) *exchange {
	n := len(e.items)
	if e.hedge.second == nil || !e.awaitLate(ctx) {
		return e
	}
	if slices.ContainsFunc(e.items, e.isCostly) || !r.hedge.Take(n) {
		return e
	}
	other := r.startCopy(ctx, c, e)
	race(ctx, e, other)
	if !other.submitted {
		e.requestBatch.KeepCharges()
		other.Release()
		r.exchanges.put(other)
		r.hedge.GiveBack(n)
		return e
	}
	winner, loser := e, other
	if e.broken != nil && other.broken == nil {
		winner, loser = other, e
		r.hedge.Won.Add(int64(n))
		e.noteLatency()
	}
	winner.requestBatch.KeepCharges()
	loser.release()
	r.exchanges.put(loser)
	return winner
}

// startCopy starts an exchange with the requests of e at its second node.
func (r *Router) startCopy(ctx context.Context, c *call, e *exchange) *exchange {
	c.handling.Lock()
	defer c.handling.Unlock()
	other := r.newExchange(e.round, c, e.hedge.second, nil)
	for _, i := range e.items {
		other.add(i)
	}
	other.some |= waitsAtSilentNode // no third node gets the reads
	if e.misses != nil {
		e.misses.mark(other)
	}
	other.requestBatch.Budget = e.requestBatch.Budget
	e.Conn.ShareCharges(e.requestBatch, other.requestBatch)
	r.start(ctx, other)
	return other
}

// race waits for two exchanges with the same reads. Exchange `a` is the original, and exchange `b` is the copy
// for a second node. When one exchange has its replies, race cancels the other.
//
// If `b` gets an error reply, race keeps waiting for `a`, which may still succeed. If `a` fails, race does not wait for
// a connection for `b`, because a retry can choose a better node.
func race(ctx context.Context, a, b *exchange) {
	aCtx, leaveA := context.WithCancel(ctx)
	bCtx, leaveB := context.WithCancel(ctx)
	connecting, stopConnecting := context.WithCancel(ctx)
	defer leaveA()
	defer leaveB()
	var waiting sync.WaitGroup
	waiting.Go(func() {
		b.connect(connecting)
		if b.submitted && b.wait(bCtx) == nil && !b.refused() {
			leaveA()
		}
	})
	if a.wait(aCtx) == nil {
		leaveB()
	}
	stopConnecting()
	waiting.Wait()
}

// refused reports whether some reply is an error.
func (e *exchange) refused() bool {
	for n := range e.items {
		if resp.IsError(e.requestBatch.Reply(e.lastReplyIndex(n))) {
			return true
		}
	}
	return false
}
