//go:build integration

package difftest

import (
	"fmt"
	"slices"
)

// planMove plans the steps that move a slot to another node. Some plans cancel the move, so that the slot stays
// with its old owner.
func (g *generator) planMove() {
	slot := g.slot
	from := g.owners[slot]
	to := g.other(from)
	g.planned = []func() step{
		func() step { g.moves[slot] = true; return setSlotAt(to, slot, "IMPORTING", from) },
		func() step { return setSlotAt(from, slot, "MIGRATING", to) },
	}
	if g.chance(2) {
		slices.Reverse(g.planned)
	}
	for range 1 + g.src.IntN(6) {
		g.planned = append(g.planned, func() step { return g.moveSome(slot, from, to) })
	}
	switch g.src.IntN(8) {
	case 0, 1:
		g.planned = append(g.planned,
			func() step { return setSlotAt(to, slot, "STABLE", -1) },
			func() step { g.moves[slot] = false; return setSlotAt(from, slot, "STABLE", -1) })
	case 2:
		g.planned = append(g.planned, func() step { g.finish(slot, to); return moveWhileBlocked{slot, from, to} })
	default:
		g.planned = append(g.planned,
			func() step { return moveKeys(keysOf(slot), from, to) },
			func() step { return setSlotAt(to, slot, "NODE", to) },
			func() step { g.finish(slot, to); return setSlotAt(from, slot, "NODE", to) },
			func() step { return setSlotAt(3-from-to, slot, "NODE", to) })
	}
}

func (g *generator) finish(slot, to int) { g.owners[slot], g.moves[slot] = to, false }

// moveSome moves a few keys. Sometimes it omits REPLACE, so that the target may reject the
// keys.
func (g *generator) moveSome(slot, from, to int) step {
	keys := keysOf(slot)
	first := g.src.IntN(len(keys))
	some := keys[first:min(len(keys), first+1+g.src.IntN(3))]
	p := moveKeys(some, from, to)
	if g.chance(3) {
		c := &p.commands[0]
		c.args = slices.DeleteFunc(c.args, func(arg string) bool { return arg == "REPLACE" })
	}
	return p
}

// setSlot returns the command CLUSTER SETSLOT <slot> <state> <node ID>. `other` is the index of that node, or negative
// to omit the ID.
func setSlot(slot uint16, state string, other int) command {
	text := fmt.Sprintf("CLUSTER SETSLOT %d %s", slot, state)
	if other >= 0 {
		text += " " + idName(other)
	}
	return newCommand(exact, text)
}

func setSlotAt(node, slot int, state string, other int) pipeline {
	return pipeline{connID{node, cleanConn}, []command{setSlot(slots[slot], state, other)}}
}

func moveKeys(keys []string, from, to int) pipeline {
	c := newCommand(exact, "MIGRATE "+hostName(to)+" "+portName(to))
	c.args = append(c.args, "", "0", "5000", "REPLACE", "KEYS")
	c.args = append(c.args, keys...)
	return pipeline{connID{from, cleanConn}, []command{c}}
}

// planOutage plans an outage: one node forgets the owner of a slot, until the next
// restoreSlots step.
func (g *generator) planOutage() {
	node, slot := g.src.IntN(nodes), slots[g.slot]
	g.planned = []func() step{func() step {
		return pipeline{connID{node, cleanConn}, []command{newCommand(exact, fmt.Sprint("CLUSTER DELSLOTS ", slot))}}
	}}
	for range 8 {
		// Plan explicit reads and writes, because the random steps might not use any key during the outage.
		g.planned = append(g.planned, func() step {
			return pipeline{connID{node, cleanConn}, []command{
				newCommand(exact, "GET "+g.key("s")), newCommand(exact, "SET "+g.key("s")+" 1"),
			}}
		})
	}
}
