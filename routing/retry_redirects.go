package routing

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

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
	h.lastListed = !h.lastReturned || len(h.list) < DefaultMaxRedirects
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
func (r *Router) noteRedirect(op *Op, to string) {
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
	r.trace.redirect(Redirect{Op: op.Name(), Slot: s.reply.slot, Ask: ask, From: s.addr, To: to, Hop: s.hops.count})
}
