package routing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// isTransaction reports whether cmds are wrapped in MULTI and EXEC, as go-redis's TxPipeline sends them.
func isTransaction(cmds []redis.Cmder) bool {
	return len(cmds) > 2 && cmds[0].Name() == "multi" && cmds[len(cmds)-1].Name() == "exec"
}

// prepareTransaction returns the op for a transaction. The commands must start with MULTI and end with EXEC, and all
// their keys must be in one slot.
func (r *Router) prepareTransaction(ctx context.Context, cmds []redis.Cmder) (*Op, error) {
	exec, cmds := cmds[len(cmds)-1], cmds[1:len(cmds)-1]
	op := &Op{Cmd: exec, Slot: AnySlot, Flags: Repeatable}
	cmds = op.moveWaits(cmds)
	op.Tx = cmds
	var first redis.Cmder         // the first command with a key
	firstKey := make([]int, 0, 1) // position of that key
	positions := make([]int, 0, 8)
	for _, cmd := range cmds {
		info, keys, slot, err := r.resolve(ctx, cmd, positions)
		if _, whole := err.(*wholeClusterError); whole && !r.opts.hasSlots() {
			r.noteCodeAfter(op) // the only master can run the command
		} else if err != nil {
			return nil, refuse(cmd, err)
		}
		if info.Flags&command.ReadOnly == 0 {
			op.Flags &^= Repeatable
		}
		op.Flags |= opFlags(info.Flags) & Exclusive
		if scripts.IsCall(info.Name) {
			op.state().ahead = true
		}
		switch {
		case slot == AnySlot, slot == op.Slot:
		case op.Slot == AnySlot:
			op.Slot, first, firstKey = slot, cmd, append(firstKey, keys[:min(1, len(keys))]...)
		default:
			return nil, refuse(cmd, fmt.Errorf("%w: in one transaction, %s of key %s is for slot %d and %s of key %s for slot %d",
				ErrCrossSlot, first.Name(), command.KeyName(first.Args(), firstKey), op.Slot, cmd.Name(), command.KeyName(cmd.Args(), keys), slot))
		}
	}
	if op.Slot == AnySlot && slices.ContainsFunc(cmds, isPublish) {
		r.topology.CheckSoon() // as for a single PUBLISH
	}
	return op, nil
}

// noteCodeAfter makes the router remember the scripts and libraries that the transaction loads, for the next master.
func (r *Router) noteCodeAfter(op *Op) {
	if op.rare == nil {
		op.rare = new(rareState)
	}
	op.rare.executed = func() {
		for _, cmd := range op.Tx {
			if info, ok := command.LookupArgs(cmd.Args()); ok && info.Flags&command.Keyless != 0 {
				if cmd = cmd.Clone(); cmd.Err() == nil { // Err of the caller's command may wait for this call
					r.loaded.Note(info.Name, cmd)
				}
			}
		}
	}
}

// A transaction holds the replies to MULTI, to the queued commands and to EXEC. Each reply before EXEC is only a
// status or an error. If the transaction ran, the results of the commands are in the reply to EXEC.
type transaction struct {
	cmds    []redis.Cmder // without MULTI and EXEC
	slot    int           // slot of the commands' keys
	replies *conn.Transfer
	first   int // index of the reply to MULTI in the slice `replies`
	decoder *decode.Decoder
	explain func(name string, err error) error // adds details to the error if the node refuses a command; see exchange.explain
}

func (tx *transaction) reply(i int) []byte { return tx.replies.Reply(tx.first + i) }

// The method `name` returns the name of command i. Command 0 is MULTI, and the last one is EXEC.
func (tx *transaction) name(i int) string {
	switch {
	case i == 0:
		return "multi"
	case i > len(tx.cmds):
		return "exec"
	default:
		return tx.cmds[i-1].Name()
	}
}

// refusal returns the node's error if the node refused to queue command i. It returns nil if the node accepted the
// command. Command 0 is MULTI itself.
func (tx *transaction) refusal(i int) error {
	raw := tx.reply(i)
	if resp.Kind(raw[0]) != resp.Error {
		return nil
	}
	return tx.explain(tx.name(i), tx.decoder.GoRedis(redis.NewStatusCmd(context.Background()), raw))
}

// result evaluates a transaction once the reply to EXEC has arrived.
//   - If the transaction ran, each command gets its reply, and the result holds the first command error.
//   - If it did not run, the result says why.
func (tx *transaction) result() result {
	if err := tx.refusal(0); err != nil && tx.ranAlone() {
		return unanswered(FaultBadReply, fmt.Errorf("multi was refused, and the commands were run one by one: %w", err))
	}
	raw := tx.reply(len(tx.cmds) + 1)
	if err := tx.refusal(len(tx.cmds) + 1); err != nil {
		return tx.refused(err)
	}
	header, replies, _ := bytes.Cut(raw, []byte("\r\n"))
	n, err := strconv.Atoi(string(bytes.TrimPrefix(header, []byte("*"))))
	switch {
	case string(header) == "_", err == nil && n < 0:
		return tx.refused(redis.TxFailedErr)
	case err != nil || n != len(tx.cmds):
		err = setErrs(tx.cmds, fmt.Errorf("exec answered %.40q to %d commands", header, len(tx.cmds)))
	default:
		err = tx.decodeAll(replies)
	}
	return result{answered: true, executed: true, err: err}
}

// decodeAll decodes the EXEC reply into the commands, and returns the first error. If the reply does not have exactly
// one element per command, all commands fail.
func (tx *transaction) decodeAll(raw []byte) error {
	var first error
	err := decode.Cut(raw, len(tx.cmds), func(i int, reply []byte) {
		err := asExecuted(cutReply(tx.decoder.Reply(tx.cmds[i], reply, false)))
		tx.cmds[i].SetErr(err)
		first = firstFailure(first, err)
	})
	if err != nil {
		return setErrs(tx.cmds, err)
	}
	return first
}

// ranAlone reports whether any command may have run outside the transaction. This can happen if the node refused
// MULTI. A command does not count if the node refused it or replied QUEUED.
func (tx *transaction) ranAlone() bool {
	for i := range tx.cmds {
		if tx.mayHaveRun(i) {
			return true
		}
	}
	return false
}

// mayHaveRun reports whether command i may have run even though the node refused MULTI.
//
// An ordinary command did not run if its reply is a refusal, such as TRYAGAIN. But a script can write data and then
// return an error that looks like a refusal. So a script's error counts as a refusal only if it has exactly the text
// that the server uses.
func (tx *transaction) mayHaveRun(i int) bool {
	err := tx.refusal(i + 1)
	if err == nil {
		return string(tx.reply(i+1)) != "+QUEUED\r\n"
	}
	refusal := parseReply(err.Error())
	info, known := command.LookupArgs(tx.cmds[i].Args())
	if known && info.Flags&command.Opaque == 0 {
		return refusal.fault == FaultReply
	}
	return !rules[refusal.fault].trustExact || !refusal.matches(tx.slot)
}

// refused sets the errors for a transaction that did not run. If the node refused to queue a command, that command
// gets its own error. All other commands get the error of EXEC.
//
// The returned result says why the transaction failed. It holds the first error among the replies to MULTI, the
// commands and EXEC.
func (tx *transaction) refused(exec error) result {
	why := tx.refusal(0)
	for i, cmd := range tx.cmds {
		err := tx.refusal(i + 1)
		if err == nil {
			cmd.SetErr(exec)
			continue
		}
		cmd.SetErr(err)
		if why == nil {
			why = err
		}
	}
	if why == nil {
		why = exec
	}
	res := replied(why)
	res.executed = false
	return res
}

// setErrs sets err as the error of all commands and returns it.
func setErrs(cmds []redis.Cmder, err error) error {
	for _, cmd := range cmds {
		cmd.SetErr(err)
	}
	return err
}

// errWaitAlone is the error for a WAIT or WAITAOF that has no write before it in the same pipeline or transaction.
var errWaitAlone = fmt.Errorf("%w: WAIT and WAITAOF count the replicas that have the writes of their own connection: "+
	"put them into the same pipeline or transaction, behind the writes to one slot", ErrUnsupported)

// errBehindLostWrite is the error for the rest of a pipeline after a WAIT whose reply was lost.
var errBehindLostWrite = errors.New("the commands before WAIT have an unknown outcome, and could still run after this one")

func isWait(name string) bool { return name == "wait" || name == "waitaof" }

func isWaitCommand(cmd redis.Cmder) bool { return isWait(cmd.Name()) }

// moveWaits moves any WAIT and WAITAOF commands from the end of cmds into op, and returns the other commands. The op
// sends the moved commands after EXEC. Inside the transaction they would be useless, because they would return without
// waiting for the transaction's writes.
func (op *Op) moveWaits(cmds []redis.Cmder) []redis.Cmder {
	n := len(cmds)
	for n > 1 && isWaitCommand(cmds[n-1]) {
		n--
	}
	if n == len(cmds) {
		return cmds
	}
	op.rare = &rareState{waits: cmds[n:]}
	for _, cmd := range cmds[n:] {
		op.Flags = op.Flags&^Repeatable | Exclusive
		if info, ok := command.LookupArgs(cmd.Args()); ok {
			if d, blocks := info.BlockTimeout(cmd.Args()); blocks && d == 0 {
				op.Block = -1
			} else {
				op.Block = addBlockTimes(op.Block, d)
			}
		}
	}
	return cmds[:n]
}

// runBeforeWaits runs a pipeline that contains WAIT or WAITAOF.
//
// WAIT waits only for writes that were sent on the same connection. So the router wraps the commands before WAIT in a
// transaction, and sends the transaction and WAIT together as one Op. The writes and WAIT then always share a
// connection, even if the Op is resent because the slot has moved.
func (r *Router) runBeforeWaits(ctx context.Context, cmds []redis.Cmder) error {
	ctx, release := r.holdSteps(ctx)
	defer release()
	var first error
	for len(cmds) > 0 {
		n := slices.IndexFunc(cmds, isWaitCommand)
		if n < 0 {
			n = len(cmds)
		}
		end := n
		for end < len(cmds) && isWaitCommand(cmds[end]) {
			end++
		}
		err := r.runAndWait(ctx, cmds[:n], cmds[n:end])
		first, cmds = firstFailure(first, err), cmds[end:]
		if lost, ok := errors.AsType[*Error](err); ok && lost.Outcome == Unknown {
			for _, cmd := range cmds {
				cmd.SetErr(refuse(cmd, errBehindLostWrite))
			}
			break
		}
	}
	return first
}

// runAndWait runs cmds as one transaction, and then the given WAIT or WAITAOF commands. If a transaction is not
// possible, cmds still run, but the wait commands fail.
func (r *Router) runAndWait(ctx context.Context, cmds, waits []redis.Cmder) error {
	if len(waits) == 0 {
		return r.ProcessPipeline(ctx, cmds)
	}
	why := errWaitAlone
	if len(cmds) > 0 {
		tx := slices.Concat([]redis.Cmder{redis.NewStatusCmd(ctx, "multi")}, cmds, waits, []redis.Cmder{redis.NewSliceCmd(ctx, "exec")})
		op, err := r.prepareTransaction(ctx, tx)
		if err == nil {
			return r.Run(ctx, []*Op{op})
		}
		why = fmt.Errorf("%w, but: %w", errWaitAlone, err)
	}
	var err error
	if len(cmds) > 0 {
		err = r.ProcessPipeline(ctx, cmds)
	}
	for _, cmd := range waits {
		refused := refuse(cmd, why)
		cmd.SetErr(refused)
		err = firstFailure(err, refused)
	}
	return err
}
