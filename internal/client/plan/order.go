package plan

import "slices"

// A Use says which data a command touches. Two commands conflict if they have a common key and at least one of them writes.
type Use struct {
	Keys    []string // sorted and distinct, for Due
	AllKeys bool     // as for FLUSHDB and DBSIZE
	Writes  bool
	// Depends marks a write whose effect depends on the data that it finds, as that of RPUSH or SUNIONSTORE does. It must not be
	// repeated without the earlier writes to its keys. Any other write, such as SET or DEL, has the same effect each time.
	Depends bool
}

// Uses collects the Use of several commands. The zero value is empty.
type Uses struct {
	keys      map[string]Access
	some, all Access // the strongest access to any key, and to all keys at once
}

// Add adds a command.
func (us *Uses) Add(u Use) {
	access := Read
	if u.Writes {
		access = Write
	}
	if u.AllKeys {
		us.some, us.all = max(us.some, access), max(us.all, access)
	}
	if us.keys == nil {
		us.keys = make(map[string]Access)
	}
	for _, key := range u.Keys {
		us.some, us.keys[key] = max(us.some, access), max(us.keys[key], access)
	}
}

// Conflict reports whether u conflicts with any of the commands.
func (us *Uses) Conflict(u Use) bool {
	conflicts := func(other Access) bool { return other == Write || (other == Read && u.Writes) }
	return (u.AllKeys && conflicts(us.some)) || slices.ContainsFunc(u.Keys, func(key string) bool { return conflicts(max(us.all, us.keys[key])) })
}

// Precede reports whether u needs one of the commands, which are earlier writes of its call, to run again if it does. Otherwise
// `DEL k; RPUSH k x` could leave x twice, and `SADD a x; SUNIONSTORE b a; DEL a` could leave b empty. No repetition of the whole
// call would do that.
func (us *Uses) Precede(u Use) bool { return u.Depends && us.Conflict(u) }

// An Attempted is a command of a pipeline after at least one attempt.
type Attempted struct {
	Use
	Ran  bool
	Lost bool // it has no reply, so it may have run, or may still run

	Repeats bool // it is a lost write that the caller lets run twice, and that is about to be sent again
	// Resumes marks a lost write that was allowed to repeat in an earlier round. Any write that it needs, and that has run since,
	// was repeated too.
	Resumes bool
	// MayReplay marks a write that has run, and that the caller lets run twice: see Replays.
	MayReplay bool
}

// maxPasses limits the passes of OutOfOrder. A chain of writes that each share one key with the next would need one for each link.
const maxPasses = 4

// OutOfOrder reports for each command whether it must fail instead of being sent again. That is the case if it conflicts with a
// later command that has run, or with any other write that is lost and not repeated. A lost read has no effect that anybody sees.
//
// Lost writes that are all repeated run in their order once more. Any other command before them fails, because it could follow their first attempt.
// A lost write also fails if it needs a write that has run, and that Replays has not chosen: see Uses.Precede.
//
// Nothing is held back before a refusal. An implicit MULTI would avoid these failures, but would cost every quiet pipeline round trips
// and CPU time.
//
// OutOfOrder clears the field Repeats of the commands that fail.
func OutOfOrder(cmds []Attempted) []bool {
	for pass := 1; ; pass++ {
		fails, changed := outOfOrder(cmds), false
		for i := range cmds {
			changed = changed || (cmds[i].Repeats && fails[i])
		}
		if !changed {
			return fails
		}
		for i := range cmds {
			cmds[i].Repeats = cmds[i].Repeats && !fails[i] && pass < maxPasses
		}
	}
}

// outOfOrder is OutOfOrder, if all commands with the field Repeats are really repeated.
func outOfOrder(cmds []Attempted) []bool {
	fails := make([]bool, len(cmds))
	var later, repeated, earlier, done Uses
	for i, c := range slices.Backward(cmds) {
		fails[i] = later.Conflict(c.Use) || (!c.Repeats && repeated.Conflict(c.Use))
		if c.Repeats {
			repeated.Add(c.Use)
		} else if c.Ran || (c.Lost && c.Writes) {
			later.Add(c.Use)
		}
	}
	for i, c := range cmds {
		fails[i] = fails[i] || earlier.Conflict(c.Use) || (c.Lost && !c.Resumes && done.Precede(c.Use))
		if c.Ran && c.Writes {
			done.Add(c.Use)
		}
		if c.Lost && c.Writes && !c.Repeats {
			earlier.Add(c.Use)
		}
	}
	return fails
}

// A Retry is a command of a pipeline that will be sent again.
type Retry struct {
	Use
	Slot      int    // or AnySlot, which keeps no order
	Target    string // the node that a redirect has named; "" for the node in the slot map
	Paused    bool   // its backoff is not over
	Migrating bool   // its last reply was ASK or TRYAGAIN
	Turns     int    // in how many rounds other commands have ended since its last attempt
}

// A Choice says what the next round does with a Retry.
type Choice struct {
	Send    bool // otherwise the command waits
	Reroute bool // it drops its Target, and asks the node in the slot map again
	First   int  // position of the first command of its slot
}

// maxTurns limits the round trips that a chain of dependent commands takes in a migrating slot. Each link needs one, so a long
// pipeline would take thousands. After as many as redirects may cost, the rest goes at once, and can be overtaken.
const maxTurns = 5

// Due chooses the commands of the next round. Those of one slot go to one node, in order, up to the first that must wait:
//   - It is paused.
//   - It cannot go to the same node. Any command can ask the node in the slot map, but only a redirect admits it elsewhere.
//   - It conflicts with an earlier multi-key command in a migrating slot. A node refuses that one if it lacks any of the keys, but
//     would run the later one. A command with the same keys need not wait, because it is refused too.
func Due(cmds []Retry) []Choice {
	type queue struct {
		first     int
		blocked   bool
		refusable Uses
		last      Use // of the refusable commands
	}
	choices, queues := make([]Choice, len(cmds)), make(map[int]*queue)
	for i, c := range cmds {
		q := queues[c.Slot]
		if q == nil || c.Slot == AnySlot {
			q = &queue{first: i}
			queues[c.Slot] = q
		}
		target := cmds[q.first].Target
		sharesFate := slices.Equal(c.Keys, q.last.Keys) && (q.last.Writes || !c.Writes)
		overtakes := !sharesFate && q.refusable.Conflict(c.Use)
		q.blocked = q.blocked || c.Paused || overtakes || (target != "" && c.Target != target)
		choices[i] = Choice{Send: !q.blocked, Reroute: c.Target != "" && c.Target != target, First: q.first}
		if !q.blocked && !sharesFate && c.Migrating && len(c.Keys) > 1 && c.Turns <= maxTurns {
			q.refusable.Add(c.Use)
			q.last = c.Use
		}
	}
	return choices
}
