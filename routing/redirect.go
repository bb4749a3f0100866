package routing

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// redirect follows MOVED and ASK. It appends op to `next`, unless a limit ends the op. The next round then sends op to its
// retryState.target: see Router.place.
//
// MOVED says that the slot has a new master, so the slot map learns that. ASK says that only this key has left a slot that is moving.
// So the map stays, and ASKING goes ahead of the op, because the importing node would otherwise redirect it back.
func (r *Router) redirect(ctx context.Context, v *verdict, op *operation, a failedAttempt, next []*operation) []*operation {
	s, ask := op.retry, a.Fault == FaultAsk
	to := s.reply.target(s.addr)
	a.Back = s.hops.leadsBack(s.addr, to)
	if ask && to == "" {
		to = s.namelessTarget(v.slots)
		a.Back = true // the target is a guess, so the limits for retries end the search, and MaxRedirects does not
	}
	a.Known = to != ""
	if !ask && a.Exact && to == s.addr {
		s.node.Pool.Reconnect() // the node may have been removed, and its host name may now point to another server
	}

	decision, goesOn := r.applyPolicy(ctx, v, op, a) // reaches Policy.follow, which has the limits and the pauses
	if decision.UpdatesMap {
		v.moved = append(v.moved, topology.Moved{Slot: s.reply.slot, Addr: to}) // handleResults stores it in the slot map, even if this op ends here
	}
	switch {
	case !goesOn:
		return next
	case to == "": // the reply names no usable address, so the op is retried by the slot map
		s.target, s.asking = "", false
	case decision.Action == actSplit:
		// Before Redis 7.0, a node also replies ASK if only some of the keys have left. So each part asks that node again.
		r.noteRedirect(op, to)
		s.hops.undo()
	default:
		r.noteRedirect(op, to)
		s.target, s.asking = to, decision.Asking
	}
	return r.reopen(op, decision, v.now, next)
}

// follow decides how to handle a redirection.
//
// The first two redirections are followed without a pause. More redirections mean that the nodes disagree about the
// slot, so the op pauses before each further one. The pauses grow up to MaxBackoff.
//
// A loop such as A -> B -> A usually ends once the nodes agree. So an op in such a loop does not fail at MaxRedirects.
// Instead, each further redirection in the loop counts as a retry. The op gives up when it reaches a retry limit.
func (p Policy) follow(decision nextStep, a failedAttempt) nextStep {
	decision.UpdatesMap = a.Fault == FaultMoved && a.Exact
	if p.MaxRedirects <= 0 || (!a.Back && a.Redirects-a.Returns >= p.MaxRedirects) {
		decision.TooMany = true
		return decision
	}
	decision.Asking = a.Fault == FaultAsk
	action := actFollow
	if rules[a.Fault].split && a.Divisible {
		action = actSplit
	}
	var pause time.Duration
	if a.Redirects >= 2 {
		pause = p.backoff(a.Redirects-2, a.Rand)
	}
	if a.Back && a.Returns >= quickRetries {
		pause = max(pause, minLatePause)
	}
	if a.Back && (a.Redirects >= p.MaxRedirects || pause > p.waitLeft(a)) {
		decision = p.retryAfter(decision, a, action, pause)
	} else {
		decision = decision.sendAgain(action, pause, a.Left)
	}
	decision.TooMany = a.Back && decision.Action == actStop
	return decision
}

// A cluster that prefers host names redirects to "?:port" if the target has no name. After MOVED, the next slot map has
// its IP address. But no slot map tells which node imports a slot, so the target of ASK has to be found by its port.

// namelessTarget returns the master that an ASK to "?:port" may mean, or "". If there are several, it returns one that the
// op has not asked yet. A wrong one does no harm: a node that does not import the slot redirects back.
func (s *retryState) namelessTarget(slots *slotmap.Map) (to string) {
	for _, shard := range slots.Shards() {
		n := shard.Master
		if n.Hostname != "" || n.Addr == s.addr || !s.reply.mayMeanNameless(n.Addr) {
			continue
		}
		if !s.hops.leadsBack(s.addr, n.Addr) {
			return n.Addr
		}
		to = n.Addr
	}
	return to
}

// mayMeanNameless reports whether r is an ASK to a node without a name that has the port of addr.
func (r reply) mayMeanNameless(addr string) bool {
	return r.fault == FaultAsk && r.host == "?" && strings.HasSuffix(addr, ":"+r.port)
}

// A hop is one redirection that an op has followed.
type hop struct {
	from, to string
	fault    Fault
}

// hops records the redirections of an op. It counts all redirections, but does not list them all, because a
// redirection loop may continue until the deadline. Once the list has a few entries, only redirections to new nodes
// are added.
type hops struct {
	list    []hop
	count   int // number of all redirections
	returns int // number of redirections to a node that was already asked

	// These flags let undo reverse the last call of add:
	//   - lastReturned: add incremented h.returns.
	//   - lastListed: add appended to h.list.
	lastReturned, lastListed bool
}

// leadsBack reports whether a redirection names a node that was already asked.
func (h *hops) leadsBack(from, to string) bool {
	return from == to || slices.ContainsFunc(h.list, func(e hop) bool { return e.from == to || e.to == to })
}

func (h *hops) add(next hop) {
	h.count++
	h.lastReturned = h.leadsBack(next.from, next.to)
	if h.lastReturned {
		h.returns++
	}
	h.lastListed = !h.lastReturned || len(h.list) < defaultMaxRedirects
	if h.lastListed {
		h.list = append(slices.Clip(h.list), next) // Clip makes append copy the list, because the parts of a split op share it
	}
}

// undo removes the last redirection. It may be called once after each call of add.
func (h *hops) undo() {
	h.count--
	if h.lastReturned {
		h.returns--
	}
	if h.lastListed {
		h.list = h.list[:len(h.list)-1]
	}
	h.lastReturned, h.lastListed = false, false
}

// tooMany returns an ErrTooManyRedirects error that lists the redirections. Pass the address of the last node that was
// asked, and the reply of that node. Pass late = true if the call ended because of its deadline.
func (h *hops) tooMany(addr string, reply error, late bool) error {
	var b strings.Builder
	for _, e := range h.list {
		fmt.Fprintf(&b, "%s: %s to %s, ", e.from, e.fault, e.to)
	}
	if more := h.count - len(h.list); more > 0 {
		fmt.Fprintf(&b, "%d more among these nodes, ", more)
	}
	err := fmt.Errorf("%w: %s%s: %w", ErrTooManyRedirects, b.String(), addr, reply)
	if late {
		return deadlineError(context.DeadlineExceeded, err)
	}
	return err
}

// noteRedirect counts a redirection of op to the given address, and calls Trace.Redirect.
func (r *Router) noteRedirect(op *operation, to string) {
	s := op.retry
	ask := op.res.fault == FaultAsk
	if ask {
		r.stats.asked.Add(1)
		s.node.Asked.Add(1)
	} else {
		r.stats.moved.Add(1)
		s.node.Moved.Add(1)
	}
	s.hops.add(hop{from: s.addr, to: to, fault: op.res.fault})
	emit(r.trace.Redirect, Redirect{Op: command.CloneName(op.Name()), Slot: s.reply.slot, Ask: ask, From: s.addr, To: to, Hop: s.hops.count})
}
