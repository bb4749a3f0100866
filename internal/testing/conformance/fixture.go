//go:build integration

package conformance

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// The protocol tests use these slots. The same master serves both.
const (
	testSlot   = 4100
	secondSlot = 4101
)

// fixture is the environment of one protocol test. When the test ends, the fixture restores testSlot and secondSlot to
// their original state.
//
// A test must never make a node claim the slots of another node. Gossip would spread that claim to all nodes, and the
// fixture could not safely undo it. A test may make changes that gossip does not spread:
//   - It may start a migration.
//   - It may make a master believe that it has lost one of its own slots.
//
// After a failover, the test waits until all nodes know the new master.
type fixture struct {
	t            *testing.T
	c            Cluster
	dialect      dialect.Dialect
	owner, other string              // the master of both slots, and another master
	admin        map[string]*rawConn // connections to all nodes, for changes of slots and configuration
	id           map[string]string

	k1, k2, k3  string // keys in testSlot
	keyInSecond string // a key in secondSlot
}

// withSlots wraps the given test so that it runs with a new fixture. When the test starts, none of the fixture's
// keys exists. When it ends, the cluster is restored.
func withSlots(c Cluster, test func(s *fixture)) func(t *testing.T) {
	return func(t *testing.T) {
		keys := keysIn(t, testSlot, 3)
		s := &fixture{
			t: t, c: c, dialect: dialectOf(t, c),
			admin: map[string]*rawConn{}, id: map[string]string{},
			k1: keys[0], k2: keys[1], k3: keys[2],
			keyInSecond: keysIn(t, secondSlot, 1)[0],
		}
		s.owner, s.other = twoMasters(t, c, testSlot)
		for _, addr := range c.Addrs() {
			s.admin[addr] = dial(t, c, addr)
			s.id[addr] = s.admin[addr].do("CLUSTER", "MYID").value()
		}
		s.deleteKeys() // other tests leave keys behind
		t.Cleanup(s.restoreSlots)
		test(s)
	}
}

// dial opens a new connection to a node.
func (s *fixture) dial(addr string) *rawConn {
	s.t.Helper()
	return dial(s.t, s.c, addr)
}

// openSlot starts to migrate testSlot from s.owner to s.other.
//
// A test that makes s.owner give up the slot must first end the import on s.other. Otherwise, on Valkey, s.other would
// claim the slot after the next cluster bus ping.
func (s *fixture) openSlot() {
	s.t.Helper()
	s.setSlot(s.other, testSlot, "IMPORTING "+s.id[s.owner])
	s.setSlot(s.owner, testSlot, "MIGRATING "+s.id[s.other])
}

// assignToOther makes the owner believe that s.other serves testSlot. The owner must have no keys in that slot.
func (s *fixture) assignToOther() {
	s.t.Helper()
	s.setSlot(s.owner, testSlot, "NODE "+s.id[s.other])
}

// unassign makes the owner believe that no node serves slot.
func (s *fixture) unassign(slot uint16) {
	s.t.Helper()
	s.admin[s.owner].ok("CLUSTER DELSLOTS " + number(slot))
}

// failCluster changes the cluster state on s.owner to "fail", by making that node believe that secondSlot is
// unassigned. The node still owns testSlot.
func (s *fixture) failCluster() {
	s.t.Helper()
	s.setConfig("cluster-require-full-coverage", "yes")
	s.unassign(secondSlot)
}

func (s *fixture) setSlot(addr string, slot uint16, state string) {
	s.t.Helper()
	s.admin[addr].ok("CLUSTER SETSLOT " + number(slot) + " " + state)
}

// setConfig sets a configuration parameter on the node s.owner, and restores the old value when the test ends.
func (s *fixture) setConfig(name, value string) {
	s.t.Helper()
	w := s.admin[s.owner]
	before := w.do("CONFIG", "GET", name).text
	was := before[strings.LastIndex(before, "\r\n")+len("\r\n"):]
	w.ok("CONFIG SET " + name + " " + value)
	s.t.Cleanup(func() { w.ok("CONFIG SET " + name + " " + was) })
}

// restoreSlots deletes the keys in testSlot and secondSlot, and gives both slots back to s.owner. Then it waits until
// all nodes know the owner again.
func (s *fixture) restoreSlots() {
	for _, slot := range []uint16{testSlot, secondSlot} {
		for _, addr := range s.c.Masters() {
			s.setSlot(addr, slot, "STABLE")
			if addr != s.owner {
				s.deleteUnserved(addr, slot)
			}
			s.setSlot(addr, slot, "NODE "+s.id[s.owner])
		}
	}
	waitUntil(s.t, "all nodes agree again", func() bool {
		for addr, w := range s.admin {
			want := s.moved(s.owner)
			if addr == s.owner {
				want = ":0"
			}
			if w.do("EXISTS", s.k1+"none").text != want {
				return false
			}
		}
		return true
	})
	s.deleteKeys()
}

// deleteKeys deletes all keys of both slots at their owner.
func (s *fixture) deleteKeys() {
	for _, slot := range []uint16{testSlot, secondSlot} {
		for _, key := range s.keysAt(s.owner, slot) {
			s.admin[s.owner].do("DEL", key).integer() // the reply is 0 if the key has just expired
		}
	}
}

// deleteUnserved deletes the keys of a slot from the node at addr, which does not serve that slot.
func (s *fixture) deleteUnserved(addr string, slot uint16) {
	if !s.dialect.HidesUnservedKeys && len(s.keysAt(addr, slot)) == 0 {
		return
	}
	s.setSlot(addr, slot, "IMPORTING "+s.id[s.owner])
	for _, key := range s.keysAt(addr, slot) {
		s.admin[addr].asking("DEL", key).integer()
	}
	s.setSlot(addr, slot, "STABLE")
}

func (s *fixture) keysAt(addr string, slot uint16) []string {
	found, err := s.c.Do(context.Background(), addr, "cluster", "getkeysinslot", slot, 1<<20)
	require.NoError(s.t, err)
	var keys []string
	for _, key := range found.([]any) {
		keys = append(keys, key.(string))
	}
	return keys
}

// moved returns the MOVED error that redirects testSlot to addr.
func (s *fixture) moved(addr string) string { return fmt.Sprintf("-MOVED %d %s", testSlot, addr) }

// ask returns the ASK error that redirects a command for testSlot to s.other.
func (s *fixture) ask() string { return fmt.Sprintf("-ASK %d %s", testSlot, s.other) }

// migrate returns a MIGRATE request that moves keys to the node at addr.
func (s *fixture) migrate(addr string, options ...string) []string {
	s.t.Helper()
	host, port := hostPort(s, addr)
	return append([]string{"MIGRATE", host, port, "", "0", "10000"}, options...)
}

func number(slot uint16) string { return strconv.Itoa(int(slot)) }

// waitUntil waits until done() returns true. The parameter `what` describes the condition, for the failure message.
func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), suiteTimeout)
	defer cancel()
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			t.Fatal("timeout while waiting until " + what)
		case <-tick.C:
		}
	}
}
