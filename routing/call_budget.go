package routing

import (
	"context"

	"github.com/slotmesh/slotmesh/internal/client/cache"
	"github.com/slotmesh/slotmesh/internal/client/conn"
)

// The limit on replies applies to a command, so the parts of a read share a conn.ReplyBudget. It reaches the connections in one of two ways:
//   - If all requests of a call are parts of one command, the call has the budget.
//   - In a pipeline, each part has it in its Op.

// needsBudget reports whether s has several parts that only read. The reply to a write may hold the only copy of some data.
// An MGET that only carries a batch through the hooks has no budget, like that batch without hooks.
func (s split) needsBudget(ctx context.Context) bool {
	return s.requests.Len() > 1 && s.requests.Flags()&Repeatable != 0 && !cache.IsBatch(ctx)
}

// runParts runs the parts of the only command of a call.
func (r *Router) runParts(ctx context.Context, s split) {
	c := r.calls.get()
	if s.needsBudget(ctx) {
		c.ownBudget = conn.ReplyBudget{}
		c.budget = &c.ownBudget
	}
	r.runMany(ctx, c, s.requests)
	r.calls.put(c)
}

// ops returns the parts of s as ops, for a round that also has other commands.
func (s split) ops(ctx context.Context) []*Op {
	ops := Ops(s.requests)
	if s.needsBudget(ctx) {
		budget := new(conn.ReplyBudget)
		for _, op := range ops {
			op.budget = budget
		}
	}
	return ops
}

// assignBudgets gives each reply the budget of its op. The requests must be encoded.
func (e *exchange) assignBudgets(ops opRound) {
	x := e.requestBatch
	x.Budgets = nil
	for n, i := range e.items {
		if budget := ops[i].budget; budget != nil {
			if x.Budgets == nil {
				x.Budgets = make([]*conn.ReplyBudget, len(x.Ends))
			}
			x.Budgets[e.lastReply(n)] = budget
		}
	}
}

type budgetKey struct{}

// withBudget returns a context for the calls of a procedure that only reads. Their replies share one budget.
func withBudget(ctx context.Context) context.Context {
	return context.WithValue(ctx, budgetKey{}, new(conn.ReplyBudget))
}

// budgetOf returns the budget of withBudget, or nil.
func budgetOf(ctx context.Context) *conn.ReplyBudget {
	budget, _ := ctx.Value(budgetKey{}).(*conn.ReplyBudget)
	return budget
}
