package routing

import (
	"context"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
)

// The limit on replies applies to a command, so the parts of a read share a conn.ReplyBudget. It reaches the connections in one of two ways:
//   - If a call has only the encoded parts of one command, the call has the budget.
//   - Otherwise each part has it in its op.

// needsBudget reports whether a command has several parts that only read. The reply to a write may hold the only copy of some data.
// An MGET that only carries a batch through the hooks has no budget, like that batch without hooks.
func needsBudget(ctx context.Context, parts int, flags dispatch.Flags) bool {
	return parts > 1 && flags&dispatch.Repeatable != 0 && !marks.Of(ctx).Batch
}

// runParts runs the parts of the only command of a call.
func (r *Router) runParts(ctx context.Context, parts dispatch.Requests) {
	c := r.calls.get()
	if needsBudget(ctx, parts.Len(), parts.Flags()) {
		c.ownBudget = conn.ReplyBudget{}
		c.budget = &c.ownBudget
	}
	r.runMany(ctx, c, parts)
	r.calls.put(c)
}

// operations returns the parts of s as ops. Call it only once.
func (s split) operations(ctx context.Context) []*operation {
	ops := s.ops
	if ops == nil {
		ops = requestOps(s.requests)
	}
	if needsBudget(ctx, len(ops), ops[0].Flags) {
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
