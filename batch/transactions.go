package batch

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/routing"
)

// Transactions runs one transaction (MULTI and EXEC) for each key, pipelined by node. Before anything is sent, it calls
// `queue` once for each position, in order. The commands that `queue` adds to tx hold their replies afterwards.
//
// The commands may use other keys in the slot of keys[i]. If one uses another slot, the call fails with
// [routing.ErrCrossSlot] and sends nothing. It also sends nothing if `queue` calls tx.Exec.
//
// A transaction runs whole or not at all, and twice only with slotmesh.Idempotent. Redis has no rollback: an error such
// as WRONGTYPE fails the key with the outcome [routing.Done], and the other commands of its transaction have run.
// Transactions with a common key run in order, as in [Do].
//
// Script.Run and Eval need no loading. If neither the client nor the node knows the script of an EvalSha, nothing of
// that transaction runs.
func Transactions(ctx context.Context, x Executor, keys []string, queue func(i int, tx redis.Pipeliner), opts ...Option) (*Results, error) {
	r := resultsOf(opTransactions, keys)
	set, err := r.checkSeveral(ctx, x, opts)
	if err != nil {
		return nil, err
	}
	if queue == nil {
		return nil, badArguments(opTransactions, errors.New("nil function"))
	}
	t := &transactions{results: r, ops: make([]dispatch.Op, len(keys)), ends: make([]int, len(keys)), sizes: make([]int, len(keys))}
	if err := t.collect(ctx, x, queue); err != nil {
		for _, cmd := range t.cmds {
			cmd.SetErr(err)
		}
		return nil, err
	}
	return r, r.run(ctx, x, set, t)
}

const opTransactions = "transactions"

// transactions implements Transactions. Each entry has the commands between MULTI and EXEC.
type transactions struct {
	commands
	sizes []int // measured while the commands are in the processor's cache

	lacksSlots bool // the servers are no cluster
}

// collect calls `queue` for each key, and returns the error of the first transaction that cannot be sent.
func (t *transactions) collect(ctx context.Context, x Executor, queue func(int, redis.Pipeliner)) (err error) {
	tx, whole := newTxQueue(), &command.MarshaledTransaction{Cmder: newExec()}
	for i := range t.ends {
		queue(i, tx)
		if i == 0 {
			t.cmds = make([]redis.Cmder, 0, len(t.ends)*min(tx.Len(), 4))
		}
		t.cmds = append(t.cmds, tx.Cmds()...)
		t.ends[i] = len(t.cmds)
		t.sizes[i], whole.Queued = t.commands.size(i), t.of(i)
		tx.Discard()
		switch {
		case err != nil:
		case tx.hasExec:
			err = badArguments(opTransactions, fmt.Errorf("transaction %d: %w", i, errExec))
		case len(whole.Queued) == 0:
			t.results.count.Add(1)
		default:
			err = t.prepare(ctx, x, i, whole)
		}
	}
	return err
}

// prepare checks transaction i, and fills its op.
func (t *transactions) prepare(ctx context.Context, x Executor, i int, whole *command.MarshaledTransaction) (err error) {
	op, key := &t.ops[i], t.results.Key(i)
	if *op, err = dispatch.SenderOf(x).Prepare(ctx, whole); err != nil {
		return fmt.Errorf("%s: transaction %d: %w", opTransactions, i, err)
	}
	slot := int(hashtag.Slot(key))
	if !t.lacksSlots && op.Slot != slot {
		probe, err := dispatch.SenderOf(x).Prepare(ctx, redis.NewIntCmd(ctx, "exists", key)) // without slots, all keys count as slot 0
		if err != nil {
			return err
		}
		t.lacksSlots = probe.Slot != slot
	}
	switch {
	case t.lacksSlots:
		op.Slot = 0
	case op.Slot == routing.AnySlot:
		op.Slot = slot
	case op.Slot != slot:
		return badArguments(opTransactions, fmt.Errorf("transaction %d: %w: its key is in slot %d, and its commands are for slot %d: give the keys a common hash tag",
			i, routing.ErrCrossSlot, slot, op.Slot))
	}
	op.Flags &^= dispatch.FromReplica
	return nil
}

func (t *transactions) size(i int) int { return t.sizes[i] }

func newExec() redis.Cmder { return redis.NewSliceCmd(context.Background(), "exec") }

// prune removes the empty transactions.
func (t *transactions) prune(parts []Part) {
	remove(parts, func(i int) bool { return len(t.of(i)) == 0 })
}

func (t *transactions) fillOp(op *dispatch.Op, keys []int) {
	*op = t.ops[keys[0]]
	op.Cmd = newExec()
}

func (t *transactions) store(op *dispatch.Op, keys []int) {
	if t.given != nil && op.Err == nil { // behind hooks, EXEC has an error only if the transaction as a whole has failed
		for _, cmd := range t.of(keys[0]) {
			if err := cmd.Err(); err != nil && err != redis.Nil && op.Err == nil {
				op.Err = err
			}
		}
	}
	t.commands.store(op, keys)
}
