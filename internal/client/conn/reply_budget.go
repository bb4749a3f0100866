package conn

import (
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
	budget := x.Budget
	if budget == nil {
		budget = x.Budgets[x.received]
	}
	if budget == nil || p.kind == resp.Error { // a redirection is no part of the result
		return
	}
	exceeded := budget.spend(p.cost-x.charged.cost, &c.opts.ReplyLimits)
	x.charged = charge{}
	if !p.isLast() {
		x.charged = charge{budget, p.cost}
	}
	switch {
	case exceeded == nil:
	case x.Budget != nil:
		c.abandon(x, exceeded)
	default:
		p.dropped = true // the batch also has the requests of other commands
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
