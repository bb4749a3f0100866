package routing

import (
	"context"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// Nearly every call is one small command, which its master answers at once. Such a call needs no round, no exchange and no op. It has no rule
// of its own: it asks the functions that an exchange asks, and hands over to an exchange as soon as anything else happens.

// A usualCall is all the state of such a call, besides its request and its conn.RequestBatch.
type usualCall struct {
	snap      *deployment.Snapshot
	node      *node.Node
	conn      *node.Conn
	recovered uint64 // see exchange.recovered
	lane      node.Lane

	isTimed   bool // see Router.timesCalls
	isSampled bool // see Router.count

	submitted, over bool  // see exchange
	broken          error // likewise
}

// runUsual runs q, and then gives c back to its pool. If q is no usual command, it does neither, and done is false.
func (r *Router) runUsual(ctx context.Context, c *call, q *request) (err error, done bool) {
	var u usualCall
	if !r.findUsualConn(ctx, q, &u) || !r.enterUsual(ctx, c, q, &u) {
		return nil, false
	}
	defer r.life.LeaveAt(c.counters)
	x := &c.requestBatch
	if u.submitted = u.conn.Submit(x) == nil; u.submitted {
		u.over, u.broken = u.conn.WaitOrWithdraw(ctx, x)
	}
	if u.over && u.broken == nil && x.Largest() < node.LargeBytes && !(u.isTimed && r.wasSlow(x)) {
		if err, done = q.take(&r.decoder, x.Reply(0), x.OwnsMemory(0)); done {
			if u.isTimed || u.isSampled || r.cache != nil || q.traits&command.Script != 0 {
				r.noteUsual(ctx, q, x, &u)
			}
			x.Reset()
			r.calls.idle.Put(c)
			return err, true
		}
	}
	return r.goOn(ctx, c, q, &u), true
}

// findUsualConn sets u up to its connection. It returns false if anything about q, its context, the client or the node is unusual.
func (r *Router) findUsualConn(ctx context.Context, q *request, u *usualCall) bool {
	m := mixOf(q)
	u.snap = r.servers.Snapshot()
	if q.Flags&(dispatch.Exclusive|once) != 0 || q.zeroCopy || q.bytes >= node.LargeBytes || q.Slot == AnySlot || u.snap == nil {
		return false
	}
	if q.kind != 0 && (q.kind.maySplit() || isRaw(q.Cmd)) { // see markCodeAhead
		return false
	}
	if marked := marks.Of(ctx); marked.Replicas != nil || (q.Flags&dispatch.FromReplica != 0 && r.readFromOf(marked) != ReadMaster) {
		return false
	}
	slot, es := uint16(q.Slot), &r.exchanges
	shard := u.snap.Slots.Index(slot)
	if shard < 0 || (es.sizes.Any() && es.lastSize(slot, q.Cmd) != node.Small) || m.traits.MayHaveCompoundPop() || r.life.Ended(ctx) != nil {
		return false
	}
	u.node, u.lane = u.snap.Nodes[shard], m.smallLane()
	u.recovered = u.node.Recoveries.Load()
	u.conn = u.node.UsualConn(u.lane)
	return u.conn != nil && !(m.mayMeet(u.conn.Server.Bugs) && es.meets(m, u.node, u.lane, u.conn.Server.Bugs))
}

// enterUsual begins and counts the call, and fills c.requestBatch. If it cannot, it leaves c as it was and returns false.
func (r *Router) enterUsual(ctx context.Context, c *call, q *request, u *usualCall) bool {
	m, x := mixOf(q), &c.requestBatch
	request, err := resp.AppendRequest(x.Request, q.sentCmd().Args())
	if err != nil || r.life.EnterAt(ctx, c.counters) != nil {
		return false
	}
	u.isTimed, u.isSampled = r.timesCalls(), r.count(c.counters, u.node, 1)
	x.Request, x.Flags, x.Lane = request, m.connFlags()|conn.Timed.If(u.isTimed || u.isSampled), uint8(u.lane)
	x.Deadline, _ = ctx.Deadline()
	q.noteScript(x, 0)
	if m.awaitsPop() {
		x.PopsEnd = 1
	}
	return true
}

// wasSlow reports whether the usual call with the batch x must be reported as slow.
func (r *Router) wasSlow(x *conn.RequestBatch) bool { return r.isSlow(time.Since(x.Began())) }

// noteUsual tells those who want to know that a usual call has its reply in x.
func (r *Router) noteUsual(ctx context.Context, q *request, x *conn.RequestBatch, u *usualCall) {
	if u.isSampled {
		r.stats.countSlot(x.Began(), q.Slot)
		u.node.Latency.AddSingle(x.Timing().Took())
	}
	if mixOf(q).teachesJudge() {
		r.judge.NoteReply(q.call(), x.Reply(0))
	}
	if r.cache != nil {
		r.cache.invalidate(q.Slot, q.Cmd)
	}
	r.observers.Load().reportAnswer(ctx, answerer{u.node.Addr, true})
}

// goOn gives a call that has begun as a usual one the state of any other, and completes it. It then gives c back to its pool.
func (r *Router) goOn(ctx context.Context, c *call, q *request, u *usualCall) error {
	c.setCommand(q)
	c.snap = u.snap
	if u.isTimed {
		c.begun = c.requestBatch.Began()
	}
	e := r.exchangeFor(c, &c.first, 0)
	e.Node = u.node
	if u.isSampled {
		e.begun = c.requestBatch.Began()
	}
	if u.submitted {
		e.Conn, e.Lane, e.ConnLane, e.recovered = u.conn, u.lane, u.lane, u.recovered
		e.submitted, e.over, e.broken = true, u.over, u.broken
	} else {
		e.requestBatch.Reset()
		r.submit(ctx, e)
	}
	err := r.complete(ctx, c, r.finish(ctx, e, nil))
	r.calls.put(c)
	return err
}
