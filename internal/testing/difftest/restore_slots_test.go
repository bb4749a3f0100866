//go:build integration

package difftest

import (
	"fmt"
	"strings"
)

// restoreSlots returns a step that makes all nodes agree on the slot owners. The step also picks random settings for
// the handling of unassigned slots.
func (g *generator) restoreSlots() step {
	g.planned = nil
	clear(g.moves[:])
	coverage, reads := g.oneOf([]string{"yes", "yes", "no"}), g.oneOf([]string{"yes", "no"})
	return restoreSlots{g.owners, coverage, reads}
}

type restoreSlots struct {
	owners          [len(slots)]int
	coverage, reads string
}

// assignSlots returns commands that tell a node the owner of each slot. The commands work in any state of the node.
//
// A node refuses SETSLOT NODE if it owns the slot and still has keys in it. So DELSLOTS first makes the node forget
// the old owner.
func (m restoreSlots) assignSlots() []command {
	var commands []command
	for i, slot := range slots {
		commands = append(commands,
			newCommand(exact, fmt.Sprintf("CLUSTER DELSLOTS %d", slot)),
			newCommand(exact, fmt.Sprintf("CLUSTER SETSLOT %d STABLE", slot)),
			newCommand(exact, fmt.Sprintf("CLUSTER SETSLOT %d NODE %s", slot, idName(m.owners[i]))))
	}
	return commands
}

// configCommands returns the CONFIG SET commands of this step. Send them while the cluster state is ok. If the state
// were already "fail", the node would keep using the old settings until its state changes again.
func (m restoreSlots) configCommands() []command {
	return []command{
		newCommand(exact, "CONFIG SET cluster-require-full-coverage "+m.coverage),
		newCommand(exact, "CONFIG SET cluster-allow-reads-when-down "+m.reads),
	}
}

func (m restoreSlots) run(d *comparer) error {
	for node := range nodes {
		at := connID{node, cleanConn}
		if _, err := d.exchange(at, m.assignSlots()...); err != nil {
			return err
		}
		if _, err := d.exchange(at, m.configCommands()...); err != nil {
			return err
		}
	}
	return nil
}

// reset brings the side into the initial state of every run.
func (s *side) reset() error {
	m := restoreSlots{firstOwners, "yes", "no"}
	commands := append(m.assignSlots(), m.configCommands()...)
	commands = append(commands, newCommand(exact, "FLUSHALL"), newCommand(exact, "SCRIPT FLUSH"))
	for node := range nodes {
		if err := s.doAll(node, commands); err != nil {
			return err
		}
		if err := s.learnEpoch(node); err != nil {
			return err
		}
	}
	return nil
}

// doAll runs commands and ignores the replies.
func (s *side) doAll(node int, commands []command) error {
	var requests []byte
	for _, c := range commands {
		requests = s.request(requests, c)
	}
	at := connID{node, cleanConn}
	if err := s.send(at, requests); err != nil {
		return err
	}
	for range commands {
		if _, err := s.conns[at].receive(); err != nil {
			return err
		}
	}
	return nil
}

// learnEpoch records the node's current epoch as a baseline. Epochs in later replies are compared relative to it.
func (s *side) learnEpoch(node int) error {
	raw, err := s.do(node, "CLUSTER", "INFO")
	if err != nil {
		return err
	}
	_, after, _ := strings.Cut(parse(raw).text, "cluster_current_epoch:")
	_, err = fmt.Sscan(after, &s.epochs[node])
	return err
}

// bumpEpochs sends CLUSTER BUMPEPOCH to each node, and compares only the types of the replies. The texts may differ
// between the sides: whether a node replies STILL or BUMPED depends on earlier runs.
func (d *comparer) bumpEpochs() error {
	for node := range nodes {
		if _, err := d.exchange(connID{node, cleanConn}, newCommand(kindOnly, "CLUSTER BUMPEPOCH")); err != nil {
			return err
		}
	}
	return nil
}

func (d *comparer) reset() error {
	for _, s := range []*side{d.a, d.b} {
		if err := s.reset(); err != nil {
			return err
		}
	}
	return nil
}
