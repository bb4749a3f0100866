//go:build integration && !race

package admin_test

import (
	"bytes"
	"regexp"
	"slices"
	"sync"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/slotmap"
)

// alarm matches the errors that report a loss.
var alarm = regexp.MustCompile("has dropped|lacks data")

// A witness is a key that no client changes. It is a hash, because an atomic migration sends strings in a form that every
// server reads.
func witness(slot int) string { return testbed.Key(slot, 0) + "-witness" }

func (s *story) storeWitnesses() {
	for slot := range ledgerSlots {
		s.Do(s.Masters[0], "HSET", witness(slot), "field", slot)
	}
}

func (s *story) slotsWithoutWitness() (slots []uint16) {
	for _, n := range s.Health().Nodes {
		for slot := range ledgerSlots {
			if slotset.Contains(n.Slots, uint16(slot)) && len(s.Do(n.Addr, "KEYS", witness(slot)).([]any)) == 0 {
				slots = append(slots, uint16(slot))
			}
		}
	}
	return slots
}

// drawMove returns some slots of the ledger, the owner of the first, and another master.
func (s *story) drawMove() (slots []slotmap.Range, from, to string) {
	first := uint16(s.random.IntN(ledgerSlots - 4))
	from = s.ownerOf(first)
	for to = from; to == from; {
		to = s.masterOf(pick(s.random, s.Masters))
	}
	return []slotmap.Range{{First: first, Last: first + 4}}, from, to
}

func (s *story) meetHazard() {
	hazards := []func(){s.meetFullMaster, s.meetFailedSave}
	if older, ok := testbed.Predecessor(testbed.Matrix(s.T), s.Info(s.Masters[0])); ok {
		hazards = append(hazards, func() { s.meetOlderServer(older) })
	}
	pick(s.random, hazards)()
	s.awaitCalm()
	s.requireData()
}

func (s *story) meetFullMaster() {
	slots, from, to := s.drawMove()
	s.Log("hazard: no memory at ", from)
	s.Do(from, "CONFIG", "SET", "maxmemory", 1)
	backupOf(s.bed, func() {})
	s.Apply(s.Admin.Reshard(s.Context(), to, slots, s.moveOptions()))
	s.Do(from, "CONFIG", "SET", "maxmemory", 0)
}

func (s *story) meetFailedSave() {
	slots, _, to := s.drawMove()
	s.Log("hazard: a failed save at ", to)
	mend, opts := s.FailSaves(to), s.moveOptions()
	require.ErrorContains(s, s.Try(s.Admin.Reshard(s.Context(), to, slots, opts)), "BGSAVE")
	mend()
	s.Apply(s.Admin.Reshard(s.Context(), to, slots, opts))
}

func (s *story) meetOlderServer(older testbed.Release) {
	slots, _, _ := s.drawMove()
	to := s.StartSpare(shape{Server: older.Path, NodeTimeout: s.Shape.NodeTimeout})
	s.Log("hazard: ", older.Server(), " at ", to)
	s.Apply(s.Admin.AddNode(s.Context(), to, ""))
	err := s.Try(s.Admin.Reshard(s.Context(), to, slots, s.moveOptions()))
	require.Empty(s, s.slotsWithoutWitness())
	require.ErrorContains(s, err, "upgrade it first")
	s.Apply(s.Admin.RemoveNode(s.Context(), []string{to}, admin.MoveOptions{}))
}

var namedSlots = regexp.MustCompile(`received (?:\d+ )?slots? \(?([\d,-]*\d)`)

// loseTarget restarts the target of a move without its files, before a random request. The ledger cannot follow that.
func (s *story) loseTarget() {
	s.ledger.End()
	slots, _, to := s.drawMove()
	own := s.node(func(n admin.Node) bool { return n.Addr == to }).Slots
	left, opts := s.random.IntN(12<<s.random.IntN(3)), s.moveOptions()
	var mu sync.Mutex
	var begun, checked bool
	a := s.Watched(func(request []byte) {
		mu.Lock()
		defer mu.Unlock()
		if begun = begun || testbed.Changes(request); begun && !checked && (testbed.Changes(request) || bytes.Contains(request, []byte("NODES"))) {
			if left--; left == -1 {
				s.Logf("restart %s empty before %.60q, atomic %t", to, request, opts.Atomic)
				assert.NoError(s, s.RestartEmpty(to))
			}
		}
	})
	plan, err := a.Reshard(s.Context(), to, slots, opts)
	require.NoError(s, err)
	// A restart after the last look at the target is no part of the move. So none comes after the last slot is done.
	err = testbed.Finish(s.Context(), plan, func(p admin.Progress) {
		mu.Lock()
		defer mu.Unlock()
		checked = checked || p.Done == p.Total
	})
	s.Log("the move ends with: ", err)
	lost := slices.DeleteFunc(s.slotsWithoutWitness(), func(slot uint16) bool { return slotset.Contains(own, slot) })
	if left >= 0 {
		require.NoError(s, err)
	}
	if len(lost) == 0 {
		return // an alarm is no fault then: the target has lost other keys
	}
	require.Error(s, err, "%v are lost", lost)
	named := namedSlots.FindStringSubmatch(err.Error())
	require.NotNil(s, named, "%v are lost: %v", lost, err)
	ranges, _ := admin.ParseSlots(named[1])
	require.Subset(s, slotset.Expand(ranges), lost, err)
}
