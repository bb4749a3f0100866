package conn

import (
	"math"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A ReplyBudget adds up the replies to the parts of one command, which arrive on several connections. Together they may cost as
// much as Options.ReplyLimits allows for one reply. The connection drops the reply that exceeds the budget, and all later ones of
// that command, but stays open. So only the replies to reads may have a budget.
//
// The zero value is ready for use.
type ReplyBudget struct {
	spent    atomic.Int64
	exceeded atomic.Pointer[BudgetError]
}

// A BudgetError means that a reply was dropped, because its command had exceeded its ReplyBudget. It wraps resp.ErrReplyTooLarge.
type BudgetError struct{ cause error }

func (e *BudgetError) Error() string { return e.cause.Error() + " (counting all parts of the command)" }

func (e *BudgetError) Unwrap() error { return e.cause }

// spend adds to the budget. Once it has returned an error, it always does.
func (b *ReplyBudget) spend(cost int64, limits *resp.ReplyLimits) *BudgetError {
	if b.spent.Add(cost) > int64(limits.Reply) && limits.Reply > 0 && b.exceeded.Load() == nil {
		b.exceeded.CompareAndSwap(nil, &BudgetError{limits.Exceeded()})
	}
	return b.exceeded.Load()
}

// spendIfCovered adds to the budget unless that would exceed it, and reports whether it has.
func (b *ReplyBudget) spendIfCovered(cost int64, limits *resp.ReplyLimits) bool {
	if (b.spent.Add(cost) <= int64(limits.Reply) || limits.Reply <= 0) && b.exceeded.Load() == nil {
		return true
	}
	b.spent.Add(-cost)
	return false
}

// A charge is what an incomplete reply has spent.
type charge struct {
	budget *ReplyBudget
	cost   int64
}

// refund takes the charge back, because a retry brings the reply again.
func (c *charge) refund() {
	if c.budget != nil {
		c.budget.spent.Add(-c.cost)
	}
	*c = charge{}
}

// charge counts a piece of the next reply of x towards its budget. c.mu and c.storing must be locked.
func (c *Conn) charge(x *RequestBatch, p *piece) {
	budget := x.budgetOf(x.received)
	if budget == nil || p.kind == resp.Error { // a redirection is no part of the result
		return
	}
	due := p.cost - x.charged.cost
	x.charged = charge{}
	if x.paid != nil {
		due = x.paid.raise(x.received, p.cost)
	} else if !p.isLast() {
		x.charged = charge{budget, p.cost}
	}
	exceeded := budget.spend(due, &c.opts.ReplyLimits)
	switch {
	case exceeded == nil:
	case x.Budget != nil:
		c.abandon(x, exceeded)
	default:
		p.dropped = true // the batch also has the requests of other commands
	}
}

// budgetOf returns the budget of reply i, or nil.
func (x *RequestBatch) budgetOf(i int) *ReplyBudget {
	if x.Budgets == nil {
		return x.Budget
	}
	return x.Budgets[i]
}

// sharedCharges has what each reply has spent, for two batches with the same requests. The caller keeps the replies of only one
// batch, so the larger reply of each pair counts.
type sharedCharges []atomic.Int64

// paidBefore marks a reply that was complete before there was a second batch.
const paidBefore = math.MaxInt64

// raise notes that a copy of reply i has reached the given cost, and returns the part that is not yet spent.
func (s sharedCharges) raise(i int, cost int64) (due int64) {
	for {
		paid := s[i].Load()
		if cost <= paid {
			return 0
		}
		if s[i].CompareAndSwap(paid, cost) {
			return cost - paid
		}
	}
}

// ShareCharges makes a reply count only once towards its budget, although both x and `twin` get it. x must have been submitted to c.
// `twin` will have the same requests and budgets, and is not yet submitted. Call KeepCharges when both have ended.
func (c *Conn) ShareCharges(x, twin *RequestBatch) {
	if x.Budget == nil && x.Budgets == nil {
		return
	}
	paid := make(sharedCharges, max(len(x.Ends), 1))
	c.storing.Lock()
	defer c.storing.Unlock()
	for i, reply := range x.replies.complete {
		if resp.Kind(reply[0]) != resp.Error {
			paid[i].Store(paidBefore)
		}
	}
	if x.charged.budget != nil {
		paid[x.Answered()].Store(x.charged.cost)
	}
	x.paid, twin.paid, x.charged = paid, paid, charge{}
}

// KeepCharges refunds the replies that x lacks, because a retry brings them again. Call it for the one of two batches of ShareCharges
// whose replies are used.
func (x *RequestBatch) KeepCharges() {
	for i := range x.paid {
		isKept := i < x.Answered() && resp.Kind(x.Reply(i)[0]) != resp.Error
		if cost := x.paid[i].Load(); !isKept && cost > 0 && cost != paidBefore {
			x.budgetOf(i).spent.Add(-cost)
		}
	}
}

// droppedReply takes the place of a reply that was dropped. It is an error reply, so nothing takes it for a value.
var droppedReply = []byte("-dropped\r\n")

// drop is like add, for a piece that is not stored.
func (r *replies) drop(isLast bool) {
	r.dropPartial()
	if isLast {
		r.complete, r.announced = append(r.complete, droppedReply), 0
	}
}

// Dropped returns a *BudgetError if reply i was dropped because of x.Budgets, and otherwise nil. The index must be less than
// x.Answered().
func (x *RequestBatch) Dropped(i int) error {
	if x.Budgets == nil || &x.Reply(i)[0] != &droppedReply[0] {
		return nil
	}
	return x.Budgets[i].exceeded.Load()
}
