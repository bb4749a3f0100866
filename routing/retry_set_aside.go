package routing

import (
	"bytes"

	"github.com/slotmesh/slotmesh/internal/client/node"
)

// setAside makes request i share the fate of an earlier write of its exchange, if a former master has refused that write
// and request i has had no effect. It returns nil otherwise. `last` is the index of the request's reply.
//
// A read has missed the write. If its reply counted, the write could not be sent to the new master, because the two
// would have run in the wrong order. A message that nobody has received would be lost.
func (e *exchange) setAside(i, last int, write *Op) *Op {
	to := e.round.route(i)
	if to.once || to.op != nil && len(to.op.Tx) > 0 || e.Use == node.Pinned || isErrorReply(e.wire.Reply(last)) {
		return nil
	}
	// A node of a cluster counts only its own subscribers. But it answers a write to a key with MOVED, not with READONLY.
	unheard := write.Slot != AnySlot && isPublish(to.command()) && string(e.wire.Reply(last)) == ":0\r\n"
	if to.flags&Repeatable == 0 && !unheard {
		return nil
	}
	op := e.round.Op(i)
	e.settle(op, write.res)
	op.retry.setAside, op.retry.doubt = bytes.Clone(e.wire.Reply(last)), write.res.err // it has run, so it never counts as not executed
	return op
}

// awaitsMaster reports whether op was refused by a replica, and will be sent again.
func (op *Op) awaitsMaster() bool {
	return op.res.answered && !op.res.executed && op.res.fault == FaultReadOnly &&
		(op.Flags&Distrusted == 0 || op.believes(parseReply(op.res.err.Error())))
}

// restoreReads gives the reads that were set aside their replies, if no master was found.
func (r *Router) restoreReads(ops []*Op) {
	for _, op := range ops {
		if s := op.retry; s != nil && s.setAside != nil && op.res.fault == FaultReadOnly && !op.res.executed {
			err := r.decoder.Reply(op.Cmd, s.setAside, false)
			if err != nil && !isReply(err) { // a reply of the wrong type
				err = &Error{Op: op.Name(), Addr: s.addr, Slot: op.Slot, Attempts: s.attempts, Outcome: Done, Err: err}
			}
			op.setErr(err, Done)
		}
	}
}
