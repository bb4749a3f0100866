package batch

import (
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/routing"
)

// unreachableMasters maps the address of each unreachable master to its error. Later rounds skip these masters.
// Otherwise every round would wait for them again.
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
