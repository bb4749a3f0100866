package routing

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// Each part of an exchange in lockstep costs a round trip: see send_lockstep.go. But in a cluster, the requests for different slots
// have no order. So such an exchange is spread: divided by slot into several exchanges with the same node, each with its own connection.

// maxSpread is enough to send 1 MiB in five round trips. Each further connection would gain less, and cost the node a handshake.
const maxSpread = 16

// A spread is what the exchanges have in common that replace one long exchange.
type spread struct{ isSent atomic.Bool } // one of them was submitted

// spreadAll replaces the exchanges that would be sent in parts. None may have been started.
func (r *Router) spreadAll(snap *deployment.Snapshot, c *call, exchanges []*exchange) []*exchange {
	for at, whole := range exchanges {
		if !whole.mayBeSpread(snap) || !r.servers.Rules().Slots {
			continue
		}
		bytesBySlot, parts := whole.measureSlots()
		if parts < 2 || !whole.mayPop() {
			continue
		}
		if n := min(parts, len(bytesBySlot), maxSpread, whole.Node.Pool.RoomToSpread()); n >= 2 {
			shares := r.divide(c, whole, bytesBySlot, n)
			exchanges[at] = shares[0]
			exchanges = append(exchanges, shares[1:]...)
			r.exchanges.put(whole)
		}
	}
	return exchanges
}

// mayBeSpread has the conditions that need no look at each request.
func (e *exchange) mayBeSpread(snap *deployment.Snapshot) bool {
	if e.err != nil || !e.Writes || e.isExclusive() || len(e.items) == 1 {
		return false
	}
	return e.owner.mayPileUp(e.traits) && likelyBugs(snap, e.Node).CutsPiledReplies
}

// likelyBugs returns the bugs of a node. Before its first connection, those of another node stand in.
func likelyBugs(snap *deployment.Snapshot, n *node.Node) node.Bugs {
	bugs, known := n.Pool.LastBugs()
	for i := 0; !known && i < len(snap.Nodes); i++ {
		bugs, known = snap.Nodes[i].Pool.LastBugs()
	}
	return bugs
}

// measureSlots estimates the size of the requests for each slot, and into how many parts they would be cut on one connection. It returns
// nothing if they need no second part, or if a request may rely on all those before it, as blocking commands and those without keys do.
func (e *exchange) measureSlots() (bytesBySlot map[int]int, parts int) {
	total, withData := 0, 0
	for _, i := range e.items {
		q := e.round.request(i)
		if e.round.slot(i) == AnySlot || q.Block != 0 {
			return nil, 0
		}
		total += e.sizeOf(i)
		if e.owner.mayPileUp(q.traits) {
			withData++
		}
	}
	if total <= conn.MaxRecord {
		return nil, 0
	}
	bytesBySlot = make(map[int]int)
	for _, i := range e.items {
		bytesBySlot[e.round.slot(i)] += e.sizeOf(i)
	}
	return bytesBySlot, min(1+total/conn.MaxRecord, withData)
}

// sizeOf estimates the size of request i. A request with a zero-copy value counts as one record.
func (e *exchange) sizeOf(i int) int {
	q := e.round.request(i)
	if q.zeroCopy {
		return conn.MaxRecord
	}
	return min(int(q.bytes), conn.MaxRecord)
}

// mayPop reports whether some reply may hold the only copy of some data.
func (e *exchange) mayPop() bool {
	e.markCompoundPops()
	return e.traits&(command.Pop|command.OpaqueWrite) != 0
}

// divide returns n exchanges of about the same size. Each has all requests of some slots, in their order.
func (r *Router) divide(c *call, whole *exchange, bytesBySlot map[int]int, n int) []*exchange {
	shares, sizes, common := make([]*exchange, n), make([]int, n), new(spread)
	for i := range shares {
		shares[i] = r.newExchange(whole.round, c, whole.Node, nil)
		shares[i].spread = common
	}
	bySlot := make(map[int]*exchange, len(bytesBySlot))
	for _, i := range whole.items {
		slot := whole.round.slot(i)
		if bySlot[slot] == nil {
			smallest := slices.Index(sizes, slices.Min(sizes))
			bySlot[slot] = shares[smallest]
			sizes[smallest] += bytesBySlot[slot]
		}
		bySlot[slot].add(i)
	}
	return shares
}

// connectSpread is e.connect for an exchange of a spread. Once another one was sent, e has the grace of a later part: see sendLaterParts.
func (r *Router) connectSpread(ctx context.Context, e *exchange) {
	e.connect(ctx)
	grace := r.graceOf(ctx)
	hasGrace := grace.write > 0 && (!grace.endsAtDeadline || timeLeft(ctx) > longPollGrace+replyGrace)
	if e.err == nil || e.err != ctx.Err() || !hasGrace || !e.spread.isSent.Load() {
		return
	}
	graced, stop := withGrace(ctx)
	defer stop()
	e.err = e.Try()
	e.submit()
	e.connect(graced)
	if e.submitted {
		e.waitFor(context.Background(), min(grace.write, replyGrace)) // the end of ctx would withdraw requests that are not yet written
	} else if graced.Err() != nil {
		e.err = ctx.Err()
	}
}
