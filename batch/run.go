package batch

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/routing"
)

// shutdownHolder is an Executor that can keep Client.Drain waiting. A call that sends its requests in several rounds
// uses it to finish them all.
type shutdownHolder interface {
	Hold(ctx context.Context) (held context.Context, release func(), err error)
}

// run sends cmd for all keys of the call and stores the results.
func (o *Outcomes) run(ctx context.Context, x Executor, set options, cmd command) error {
	o.cmd, o.opts = cmd, set
	o.send(ctx, x, nil)
	return o.err()
}

// send sends cmd for the keys at the given positions, in as many rounds as needed. If positions is
// nil, it sends cmd for all keys.
func (o *Outcomes) send(ctx context.Context, x Executor, positions []int) {
	mem := planMemories.Get().(*planMemory)
	defer mem.recycle()
	if positions == nil && o.readWithoutPlan(ctx, x, mem) {
		o.finishCall(nil, o.n, 0)
		return
	}
	p := o.plan(x, positions, mem)
	o.cmd.dropOverwritten(p.parts)
	progress := Progress{Total: p.keys}
	failed := len(o.failed)
	r := o.rounds(&p)
	if r.single() {
		o.sendRounds(ctx, x, &r, mem, nil)
	} else {
		if h, ok := x.(shutdownHolder); ok {
			// Hold fails only if the client is closing. Its error can be ignored here, because sending then fails with
			// the same error for each key.
			if during, release, err := h.Hold(ctx); err == nil {
				defer release()
				ctx = during
			}
		}
		// The call waits only once for an unavailable node, not again in each round trip. After it has given up on one
		// node, it waits 100 ms for each other node with the same fault.
		//
		// With a deadline and without Retry.MaxRetries, a round trip is retried for at most 1 s. The call then finishes
		// the keys of the healthy nodes, and sendPostponed uses the rest of the time. With Retry.MaxRetries, a round
		// trip uses all its retries before the next one starts.
		wait := routing.ShareWait(ctx)
		o.sendRounds(wait, x, &r, mem, func(keys, failures int) {
			if wait.Postponed() { // failed keys may still be retried by sendPostponed, so leave them out of the progress for now
				keys, failures = keys-failures, 0
			}
			progress.Done, progress.Failed = progress.Done+keys, progress.Failed+failures
			o.opts.progress(progress)
		})
		if wait.Postponed() {
			o.sendPostponed(ctx, x, positions)
		}
	}
	o.finishCall(positions, p.keys, failed)
}

// finishCall reports the results of an attempt for that many keys, before which `failed` others had failed.
func (o *Outcomes) finishCall(positions []int, keys, failed int) {
	if o.received != nil {
		o.finishKeys(positions)
	}
	if o.opts.progress != nil {
		// The field Done also counts the pairs that were not sent because a later pair sets the same key.
		o.opts.progress(Progress{Done: keys, Failed: len(o.failed) - failed, Total: keys})
	}
}

// finishKeys calls o.received for the given positions, or for all keys if positions is nil.
func (o *Outcomes) finishKeys(positions []int) {
	if positions == nil {
		for i := range o.n {
			o.received(i)
		}
	}
	for _, i := range positions {
		o.received(i)
	}
}

// sendRounds sends the rounds in order.
//
// If WithProgress is set, it calls the function `finished` after each round except the last. It passes the number of
// keys in that round, and how many of them failed. `finished` may be nil.
func (o *Outcomes) sendRounds(ctx context.Context, x Executor, r *rounds, mem *planMemory, finished func(keys, failures int)) {
	var unreachable unreachableMasters
	var postponed postponedSlots
	wait, shared := ctx.(*routing.SharedWait)
	lost := o.opts.window.lost
	if o.cmd.ordered() {
		lost = writeSet{}
		lost.addLost(o, maps.Keys(o.failed)) // of earlier attempts
	}
	for !r.done() {
		parts, before := r.next(), len(o.failed)
		due := lost.avoid(o, postponed.holdBack(o, unreachable.avoid(o, x, parts)))
		mem.requests = requests{name: o.op, cmd: o.cmd, outcomes: o, parts: due, divisible: !o.oneCommand}
		mem.requests.run(ctx, x)
		if r.done() {
			return
		}
		if len(o.failed) > before {
			unreachable.add(o, x, parts)
		}
		if len(o.failed) > before && o.cmd.ordered() {
			for _, part := range due {
				lost.addLost(o, slices.Values(part.Keys))
			}
			if shared && wait.Postponed() {
				postponed.add(o, parts)
			}
		}
		if finished != nil && o.opts.progress != nil {
			round := Group{Parts: parts}
			finished(round.Keys(), len(o.failed)-before)
		}
	}
}

// plan returns the plan for the keys at the given positions, or for all keys if `positions` is nil.
//
// The first attempt passes nil, and plan then chooses the strategy. A retry passes positions, and keeps the strategy
// of the first attempt. If a retry chose again, it would become one atomic command whenever the remaining keys
// happened to share a slot.
func (o *Outcomes) plan(x Executor, positions []int, mem *planMemory) Plan {
	if positions != nil {
		p := newPlan(x.SlotMap(), len(positions), subset{o.cmd, positions}, mem)
		for i, k := range mem.positions {
			mem.positions[i] = positions[k]
		}
		return p
	}
	p := newPlan(x.SlotMap(), o.n, o.cmd, mem)
	o.oneCommand = p.Native() && o.cmd.atomic() && !o.opts.window.ofStream
	o.used = o.opts.strategy
	if o.oneCommand || o.used == Auto {
		o.used = p.pick(o.oneCommand)
	}
	return p
}

// skip marks the keys of a part as not executed. For Do, it also sets the error on the caller's commands. Normally
// the router sets these errors, but skipped commands never reach the router.
func (o *Outcomes) skip(part Part, addr string, cause error) {
	err := &routing.Error{Op: o.op, Addr: addr, Slot: int(part.Slot), Outcome: routing.NotExecuted, Err: cause}
	o.fail(part.Keys, err, routing.NotExecuted)
	for _, i := range part.Keys {
		o.setCommandErr(i)
	}
}

// setCommandErr copies the error at position i to the caller's command at that position. It does nothing unless the
// call was made with the function Do.
func (o *Outcomes) setCommandErr(i int) {
	if given, ok := o.cmd.(*commands); ok {
		given.ops[i].Cmd.SetErr(o.failed[i].err)
	}
}

// unreachableMasters maps the address of each unreachable master to its error. Later rounds skip these masters.
// Otherwise every round would wait for them again, and delay the keys of all other masters.
type unreachableMasters map[string]*routing.Error

// add records the masters that were unreachable in this round. A master counts as unreachable only if none of the
// requests for its keys reached it. The function unreachableError decides this for each key.
func (l *unreachableMasters) add(o *Outcomes, x Executor, parts []Part) {
	slots, answers, silent := x.SlotMap(), make(map[string]bool), make(unreachableMasters)
	for _, part := range parts {
		addr := slots.Master(part.Slot)
		for _, i := range part.Keys {
			if e := unreachableError(o.failed[i].err); e != nil && e.Addr == addr {
				silent[addr] = e
			} else {
				answers[addr] = true
			}
		}
	}
	for addr, e := range silent {
		if !answers[addr] {
			if *l == nil {
				*l = make(unreachableMasters)
			}
			(*l)[addr] = e
		}
	}
}

// avoid returns the parts whose masters are reachable. It marks the keys of the other parts as failed. Each such key
// gets the error that its master caused in an earlier round.
func (l unreachableMasters) avoid(o *Outcomes, x Executor, parts []Part) []Part {
	if len(l) == 0 {
		return parts
	}
	var rest []Part
	slots := x.SlotMap()
	for _, part := range parts {
		e := l[slots.Master(part.Slot)]
		if e == nil {
			rest = append(rest, part)
			continue
		}
		o.skip(part, e.Addr, e.Err)
	}
	return rest
}

// unreachableError returns err as a *routing.Error if err means that the request never reached its node. Otherwise it
// returns nil. For example, it returns nil if the connection broke after the request was sent, because a new
// connection may work.
func unreachableError(err error) *routing.Error {
	e, ok := errors.AsType[*routing.Error](err)
	if !ok || e.Outcome != routing.NotExecuted || errors.As(e.Err, new(redis.Error)) {
		return nil
	}
	return e
}
