//go:build integration

package difftest

import (
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
)

// unblock is a step with two clients: one sends a blocking command, and the other sends the awaited data. The reply is
// the same whichever command reaches the node first.
type unblock struct {
	node        int
	prepare     []command
	block, push command
}

func (w unblock) run(d *comparer) error {
	sleeper, waker := connID{w.node, cleanConn}, connID{w.node, secondConn}
	replies, err := d.exchange(waker, w.prepare...)
	// Skip the step if the node does not accept writes for the key, because the blocking command would then fail
	// instead of waiting. To find out, look at the reply to the last command of w.prepare, a DEL. That reply is an
	// integer only if the node accepts writes.
	if err != nil || class(replies[len(replies)-1]) != "integer" {
		return err
	}
	if err := d.send(sleeper, w.block); err != nil {
		return err
	}
	if _, err := d.exchange(waker, w.push); err != nil {
		return err
	}
	_, err = d.receive(sleeper, w.block)
	return err
}

// unblock returns a random step in which one client blocks, and another client unblocks it. The second
// client always sends the data that the first one waits for. So a timeout of the blocking command means that a node
// has a bug.
func (g *generator) unblock(node int) step {
	g.at.node = node
	from, to := g.key("l"), g.key("l")
	block := g.oneOf([]string{
		"BLPOP " + from + " 5", "BRPOP " + from + " 5",
		"BLMOVE " + from + " " + to + " LEFT RIGHT 5", "BRPOPLPUSH " + from + " " + to + " 5",
		"BLMPOP 5 1 " + from + " LEFT", "BZPOPMIN " + from + " 5", "BZMPOP 5 1 " + from + " MAX",
		"XREAD BLOCK 5000 STREAMS " + from + " 0",
	})
	push := "RPUSH " + from + " v"
	switch {
	case strings.HasPrefix(block, "BZ"):
		push = "ZADD " + from + " 1 v"
	case strings.HasPrefix(block, "X"):
		push = "XADD " + from + " 1-1 f v"
	}
	// SETSLOT STABLE ends any migration of the slot. During a migration, the reply would depend on timing, namely on
	// whether the key `from` or the key `to` is created first.
	prepare := []command{setSlot(hashtag.Slot(from), "STABLE", -1), newCommand(exact, "DEL "+from+" "+to)}
	return unblock{node, prepare, newCommand(exact, block), newCommand(exact, push)}
}

// moveWhileBlocked is a step that moves a slot while a client is blocked at the old owner. The slot's keys are not
// migrated; they are deleted before the move.
type moveWhileBlocked struct{ slot, from, to int }

func (e moveWhileBlocked) run(d *comparer) error {
	at := connID{e.from, secondConn}
	del := command{args: append([]string{"DEL"}, keysOf(e.slot)...)}
	replies, err := d.exchange(at, setSlot(slots[e.slot], "STABLE", -1), del)
	if err != nil {
		return err
	}
	// Continue only if the node serves the slot, because otherwise the blocking command would fail instead of waiting.
	// An integer reply to DEL shows that the node serves the slot.
	if class(replies[1]) == "integer" {
		if err := e.moveSlot(d); err != nil {
			return err
		}
	}
	for _, node := range []int{e.from, e.to, 3 - e.from - e.to} {
		if err := setSlotAt(node, e.slot, "NODE", e.to).run(d); err != nil {
			return err
		}
	}
	return nil
}

// moveSlot assigns the slot to its new owner while a client runs a blocking command. moveSlot need not wait until the
// client is really blocked: if the command arrives after the move, the client gets the same reply.
func (e moveWhileBlocked) moveSlot(d *comparer) error {
	sleeper, at := connID{e.from, cleanConn}, connID{e.from, secondConn}
	block := newCommand(exact, "BLPOP "+keysOf(e.slot)[0]+" 5")
	if err := d.send(sleeper, block); err != nil {
		return err
	}
	if _, err := d.exchange(at, setSlot(slots[e.slot], "NODE", e.to)); err != nil {
		return err
	}
	_, err := d.receive(sleeper, block)
	return err
}
