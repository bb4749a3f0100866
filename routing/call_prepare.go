package routing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
)

// A split describes how to run a command that needs several requests. It has one of two forms:
//   - Most commands have `requests`, one per slot or per node, and `finish`, which combines the replies.
//   - A command whose requests depend on each other, such as SCAN, has `run` instead.
type split struct {
	requests Requests     // nil if the command was not split
	finish   func() error // stores the combined reply in the command and returns the command's error
	asOps    bool         // the ops of the requests have state that their first attempt needs

	run func(ctx context.Context, cmd redis.Cmder) error // runs the command and stores the reply in cmd; the caller must set the returned error on cmd

	inParts bool // the command is WAIT, WAITAOF or MULTI, which cannot run alone; prepare has set its error
}

// prepare appends cmd to the round cs, or returns an error if cmd cannot be sent. If cmd needs several nodes, prepare
// may instead return a value of type `split`, which holds the separate requests.
//
// `at` is the index of cmd in the caller's pipeline. `keys` is scratch space for the key positions.
func (r *Router) prepare(ctx context.Context, cmd redis.Cmder, cs *commandRound, at int, keys []int) (split, error) {
	cs.all = append(cs.all, request{at: int32(at)})
	q := &cs.all[len(cs.all)-1]
	positions, err := r.fill(ctx, cmd, q, keys)
	if err == nil {
		cs.blocks = cs.blocks || q.block != 0
		var s split
		var ok bool
		switch q.kind {
		case callsCode:
			cs.hasCalls = true
		case scansKey:
			s, ok = r.splitKeyScan(ctx, q)
		case publishes:
			s, ok = r.splitPublish(q)
		}
		if ok {
			cs.all = cs.all[:len(cs.all)-1]
		}
		return s, nil
	}
	cs.all = cs.all[:len(cs.all)-1]
	if r.opts.Split != nil && errors.Is(err, ErrCrossSlot) {
		if len(positions) <= cap(keys) {
			positions = slices.Clone(positions) // the split keeps the positions, so they must not share memory with the reusable buffer `keys`
		}
		if requests, finish, ok := r.opts.Split(cmd, positions); ok {
			return split{requests: requests, finish: finish}, nil
		}
	}
	if whole, ok := errors.AsType[*wholeClusterError](err); ok {
		if noMap := r.cluster.awaitSlotMap(ctx); noMap != nil {
			err = noMap
		} else if s, ok := r.splitByNode(ctx, cmd, whole.info); ok {
			return s, nil
		} else {
			err = errNotCombined(whole.info)
		}
	}
	err = refuse(cmd, err)
	cmd.SetErr(err)
	cs.note(int32(at), err)
	return split{inParts: errors.Is(err, errWaitAlone) || cmd.Name() == "multi"}, err
}

// Op turns cmd into an Op that can be passed to Run. If the command is unknown, Op asks a node about it.
//
// If cmd cannot be sent, the error is an *Error. Keys in several slots always cause ErrCrossSlot: unlike Process, Op
// does not split commands such as MGET.
func (r *Router) Op(ctx context.Context, cmd redis.Cmder) (Op, error) {
	if r.cluster.undecided() {
		if err := r.cluster.awaitSlotMap(ctx); err != nil {
			return Op{}, refuse(cmd, err)
		}
	}
	var q request
	if _, err := r.fill(ctx, cmd, &q, nil); err != nil {
		return Op{}, refuse(cmd, err)
	}
	return Op{Cmd: cmd, Slot: int(q.slot), Flags: q.flags, Block: q.block}, nil
}

// fill sets the fields of q for cmd. It returns the positions of the keys among cmd's arguments. If fill returns an
// error, this list may be incomplete.
func (r *Router) fill(ctx context.Context, cmd redis.Cmder, q *request, buf []int) (keys []int, err error) {
	info, keys, slot, err := r.resolve(ctx, cmd, buf)
	if err != nil {
		return keys, err
	}
	if slot == AnySlot && info.Name == "publish" {
		r.cluster.topology.CheckSoon() // a node that has left the cluster accepts PUBLISH, and forwards nothing
	}
	q.cmd, q.slot, q.flags, q.once = cmd, int32(slot), opFlags(info.Flags), cmd.NoRetry()
	q.bytes, q.lends = requestBytes(cmd.Args(), q.flags&Repeatable == 0)
	if q.block = blockTime(info, cmd.Args()); q.block != 0 {
		q.flags |= Exclusive
	}
	if len(keys) == 0 && isListing(info.Name) {
		q.flags |= listing
	}
	if info.Flags&(command.Opaque|command.MasterOnly) != 0 {
		q.kind = kindOf(info.Name)
	} else if info.Name == "spublish" || info.Name == "publish" && !r.cluster.hasSlots() { // in a cluster, PUBLISH counts at one node
		q.kind = publishes
	}
	return keys, nil
}

func kindOf(name string) requestKind {
	switch {
	case scripts.IsCall(name):
		return callsCode
	case name == "hscan", name == "sscan", name == "zscan":
		return scansKey
	}
	return 0
}

// blockTime returns how long a command may block on the server: 0 if it does not block, and -1 if there is no
// limit.
func blockTime(info *command.Info, args []any) time.Duration {
	d, blocks := info.BlockTimeout(args)
	if blocks && d == 0 {
		return -1
	}
	return d
}

// resolve returns the properties of cmd, the positions of its keys, and their slot. The positions are stored in
// buf. The error says why the command cannot be sent.
func (r *Router) resolve(ctx context.Context, cmd redis.Cmder, buf []int) (info *command.Info, keys []int, slot int, err error) {
	args := cmd.Args()
	if info, err = r.lookup(ctx, args); err != nil {
		return nil, nil, 0, err
	}
	if why := info.Refusal(); why != "" {
		return nil, nil, 0, fmt.Errorf("%w: %s", ErrUnsupported, why)
	}
	if err = command.CheckArgs(args); err != nil {
		return nil, nil, 0, err
	}
	if keys, err = info.AppendKeys(buf, args); err != nil {
		// The server judges: it may lack the command, and programs probe for that. But a node of a cluster checks the
		// slots right after the least number of arguments, so its answer could be a misleading CROSSSLOT.
		if slot, several := r.slotOf(&command.Info{}, args, keys); several == nil && (len(keys) > 0 || info.LacksArgs(args) || !r.cluster.hasSlots()) {
			return command.Malformed, keys, slot, nil
		}
		return nil, nil, 0, err
	}
	slot, err = r.slotOf(info, args, keys)
	if slot == AnySlot && r.followsReads(ctx, info.Name) {
		slot = 0 // only a request with a slot is placed by ReadFrom
	}
	if err == nil && slot == AnySlot && !r.runsAnywhere(info) {
		err = errKeyless(info)
	}
	return info, keys, slot, err
}

// slotOf returns the slot of a command's keys. Without slots, that is slot 0 for all keys.
func (r *Router) slotOf(info *command.Info, args []any, keys []int) (int, error) {
	if r.cluster.hasSlots() {
		return command.SlotOf(info, args, keys)
	}
	slot, err := command.SlotOf(info, args, keys[:min(1, len(keys))])
	if slot != AnySlot {
		slot = 0
	}
	return slot, err
}

// runsAnywhere reports whether any master can run a command that has no slot.
//
// Without slots there is one master, and it gets nearly all such commands. The exceptions need more than routing: WAIT
// its writes, SCAN a cursor that survives a failover, and loaded code must be remembered for the next master.
func (r *Router) runsAnywhere(info *command.Info) bool {
	if info.Flags&(command.Keyless|command.AnyNode) != command.Keyless {
		return true
	}
	container, _, _ := strings.Cut(info.Name, "|")
	return !r.cluster.hasSlots() && !isWait(info.Name) && container != "scan" && container != "script" && container != "function"
}

// errKeyless returns the error of a command that has no keys but cannot run on an arbitrary node.
func errKeyless(info *command.Info) error {
	if isWait(info.Name) {
		return errWaitAlone
	}
	if info.Name == "swapdb" {
		return fmt.Errorf("%w: no server allows SWAPDB in cluster mode: choose the database with slotmesh.Options.DB or UniversalOptions.DB, or use ForEachMaster on a standalone server", ErrUnsupported)
	}
	if info.Flags&command.NodeLocal != 0 {
		return fmt.Errorf("%w: %s concerns the node that runs it: use ForEachMaster, or the client that MasterForKey returns", ErrUnsupported, spaced(info.Name))
	}
	return &wholeClusterError{info}
}

// refuse builds the error for a command that cannot be sent.
func refuse(cmd redis.Cmder, cause error) error {
	return &Error{Op: cmd.Name(), Slot: AnySlot, Outcome: NotExecuted, Err: cause}
}

// lookup returns the properties of the command in args. If the command is not in the command table, lookup asks a node.
func (r *Router) lookup(ctx context.Context, args []any) (*command.Info, error) {
	if info, ok := command.LookupArgs(args); ok {
		return info, nil
	}
	if info := r.learned.Stored(args); info != nil {
		return info, nil
	}
	if r.policy.MaxRetries != NoRetryLimit || len(args) == 0 {
		return r.learned.Lookup(ctx, args, r.queryCommand)
	}
	if err := r.cluster.awaitSlotMap(ctx); err != nil {
		return nil, err
	}
	// This loop does the retries. The COMMAND INFO query itself must not retry, because concurrent calls share that
	// query, and each call has its own deadline and retry limits.
	var retries queryRetries
	for once := WithMaxWait(ctx, 0); ; {
		info, err := r.learned.Lookup(once, args, r.queryCommand)
		if redis.HasErrorPrefix(errors.Unwrap(err), "NOAUTH ") {
			info, err = r.learned.Lookup(once, args, r.queryCommand) // try again: a new connection will authenticate, so this attempt may succeed
		}
		if err == nil || !endedByMaxWait(errors.Unwrap(err)) {
			return info, err
		}
		var unavailable *node.Node
		if e, ok := errors.AsType[*Error](err); ok && errors.Is(e, ErrCircuitOpen) {
			unavailable = r.cluster.nodes.Master(e.Addr)
		}
		step, _ := retries.next(r.limitWaitFor(ctx, unavailable), r.policy)
		if step.Action == Stop {
			return nil, err
		}
		if ended := r.life.wait(ctx, time.Now().Add(step.Pause), nil); ended != nil {
			return nil, deadlineError(ended, err)
		}
	}
}

// endedByMaxWait reports whether err means that a call stopped retrying only because of MaxWait.
func endedByMaxWait(err error) bool {
	return errors.As(err, new(waitError)) || isReply(err) && SafeToRetry(err)
}

// queryCommand asks a node for the properties of a command. It is used as a command.Query.
func (r *Router) queryCommand(ctx context.Context, name string) (reply []any, refused bool, err error) {
	if !r.life.own() {
		return nil, false, ErrClosed
	}
	defer r.life.spawned.Done()
	info := redis.NewSliceCmd(ctx, "command", "info", name)
	err = r.Run(ctx, []*Op{{Cmd: info, Slot: AnySlot, Flags: Repeatable}})
	if err != nil && !isFinal(err) {
		return nil, false, fmt.Errorf("asking for the keys of %s: %w", name, err)
	}
	return info.Val(), err != nil, nil
}

// isFinal reports whether a COMMAND INFO error is permanent: the user lacks permission, or the server does not support
// COMMAND INFO.
func isFinal(err error) bool {
	if !isReply(err) {
		return false
	}
	return strings.HasPrefix(err.Error(), "NOPERM ") || parseReply(err.Error()).fault == FaultReply
}
