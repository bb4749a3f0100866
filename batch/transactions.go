package batch

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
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
	t := &transactions{results: r, judge: dispatch.SenderOf(x).Judge(), list: dispatch.SenderOf(x).Transactions(len(keys)), entries: make([]entry, len(keys)), ends: make([]int, len(keys))}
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
	lacksSlots bool // the servers are no cluster
}

// collect calls `queue` for each key, and returns the error of the first transaction that cannot be sent.
func (t *transactions) collect(ctx context.Context, x Executor, queue func(int, redis.Pipeliner)) (err error) {
	tx := newTxQueue()
	for i := range t.ends {
		queue(i, tx)
		if i == 0 {
			t.cmds = make([]redis.Cmder, 0, len(t.ends)*min(tx.Len(), 4))
		}
		t.cmds = append(t.cmds, tx.Cmds()...)
		t.ends[i] = len(t.cmds)
		tx.Discard()
		switch {
		case err != nil:
		case tx.hasExec:
			err = badArguments(opTransactions, fmt.Errorf("transaction %d: %w", i, errExec))
		case len(t.of(i)) == 0:
			t.results.count.Add(1)
		default:
			err = t.prepare(ctx, x, i)
		}
	}
	return err
}

// prepare checks transaction i, and fills its entry.
func (t *transactions) prepare(ctx context.Context, x Executor, i int) error {
	if err := t.check(ctx, i); err != nil {
		return fmt.Errorf("%s: transaction %d: %w", opTransactions, i, err)
	}
	e, key := &t.entries[i], t.results.Key(i)
	slot := int16(hashtag.Slot(key))
	if !t.lacksSlots && e.Slot != slot {
		exists := []redis.Cmder{redis.NewIntCmd(ctx, "exists", key)}
		probe, err := dispatch.SenderOf(x).Commands(1).Set(ctx, 0, exists) // without slots, all keys count as slot 0
		if err != nil {
			return err
		}
		t.lacksSlots = probe.Slot != slot
	}
	switch {
	case t.lacksSlots:
		e.Slot = 0
	case e.Slot == routing.AnySlot:
		e.Slot = slot
	case e.Slot != slot:
		return badArguments(opTransactions, fmt.Errorf("transaction %d: %w: its key is in slot %d, and its commands are for slot %d: give the keys a common hash tag",
			i, routing.ErrCrossSlot, slot, e.Slot))
	}
	e.Flags &^= dispatch.FromReplica
	return nil
}

// prune removes the empty transactions.
func (t *transactions) prune(parts []Part) {
	remove(parts, func(i int) bool { return len(t.of(i)) == 0 })
}

func (t *transactions) fillOp(op *dispatch.Op, keys []int) {
	op.Cmd, op.Tx = redis.NewSliceCmd(context.Background(), "exec"), t.of(keys[0])
}

func (t *transactions) store(op *dispatch.Op, keys []int) {
	if op.Err == nil { // behind hooks, EXEC has an error only if the transaction as a whole has failed
		for _, cmd := range t.of(keys[0]) {
			if err := cmd.Err(); err != nil && err != redis.Nil && op.Err == nil {
				op.Err = err
			}
		}
	}
	t.commands.store(op, keys)
}
