package routing

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
)

// A commandList is the dispatch.List of batch.Do. Each of its rounds runs as a round of a pipeline does.
type commandList struct {
	router   *Router
	requests []request
	copies   bool   // see round.copies
	keys     [8]int // scratch space for the positions of a command's keys
}

func (s sender) Commands(n int) dispatch.List {
	return &commandList{router: s.Router, requests: make([]request, n)}
}

func (l *commandList) Set(ctx context.Context, i int, cmds []redis.Cmder) (dispatch.Entry, error) {
	q := &l.requests[i]
	*q = request{}
	err := l.router.resolveAlone(ctx, cmds[0], q, l.keys[:0])
	if err != nil {
		return dispatch.Entry{}, err
	}
	l.copies = l.copies || hasWriter(cmds[0])
	return dispatch.Entry{Slot: int16(q.Slot), Flags: q.Flags, Size: command.Size(q.sentCmd())}, nil
}

func (l *commandList) Send(ctx context.Context, selected dispatch.Selection) []error {
	p := idlePipelines.Get().(*pipeline)
	p.router, p.copies, p.failures.size = l.router, l.copies, selected.Len()
	p.requests = slices.Grow(p.requests, selected.Len())
	for n := range selected.Len() {
		i, e := selected.Entry(n)
		p.requests = append(p.requests, l.requests[i])
		q := &p.requests[n]
		q.at, q.Flags, q.atMasters = int32(n), e.Flags, e.Flags&dispatch.FromReplica == 0
	}
	_ = p.runRound(ctx, p.requests)
	errs := p.failures.errs
	p.recycle()
	return errs
}

// failures collects the result of dispatch.List.Send. The commands cannot tell it, because a call can have the same one twice.
type failures struct {
	size int // of the round; 0 if nobody needs the errors
	errs []error
}

func (f *failures) note(at int, err error) {
	if f == nil || f.size == 0 || err == nil || err == redis.Nil {
		return
	}
	if f.errs == nil {
		f.errs = make([]error, f.size)
	}
	f.errs[at] = err
}

// A transactionList is the dispatch.List of batch.Transactions.
type transactionList struct {
	router *Router
	ops    []operation
	keys   [8]int // scratch space for the positions of a command's keys
}

func (s sender) Transactions(n int) dispatch.List {
	return &transactionList{router: s.Router, ops: make([]operation, n)}
}

func (l *transactionList) Set(ctx context.Context, i int, cmds []redis.Cmder) (dispatch.Entry, error) {
	if err := l.router.awaitRules(ctx); err != nil {
		return dispatch.Entry{}, refuse(newExec(), err)
	}
	op := &l.ops[i]
	op.Tx = command.MarshalAll(cmds)
	err := l.router.fillTransaction(ctx, op, l.keys[:0], false, nil)
	return dispatch.Entry{Slot: int16(op.Slot), Flags: op.Flags, Size: command.Size(op.sentTx()...)}, err
}

func (l *transactionList) Send(ctx context.Context, selected dispatch.Selection) []error {
	ops, exec := make([]*operation, selected.Len()), newExec() // nobody reads the EXEC, so a round needs only one
	for n := range ops {
		i, e := selected.Entry(n)
		op := &l.ops[i]
		op.reset()
		op.Cmd, op.Slot, op.Flags = exec, int(e.Slot), e.Flags
		ops[n] = op
	}
	_ = l.router.runOps(ctx, ops)
	failed := failures{size: len(ops)}
	for n, op := range ops {
		failed.note(n, op.errWithOutcome())
	}
	return failed.errs
}

func newExec() redis.Cmder { return redis.NewSliceCmd(context.Background(), "exec") }
