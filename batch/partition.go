package batch

import (
	"slices"
	"sync"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// slotSource returns the slot of the key at position i.
type slotSource interface{ slot(i int) uint16 }

type keyStrings []string

func (t keyStrings) slot(i int) uint16 { return hashtag.Slot(t[i]) }

// A subset is a slotSource that covers only some of the keys of cmd. The field `at` lists the positions of these keys.
type subset struct {
	cmd operation
	at  []int
}

func (s subset) slot(i int) uint16 { return s.cmd.slot(s.at[i]) }

// newPlan is like NewPlan, but takes the slots of n keys from a slotSource, and builds the plan in the buffers of mem.
func newPlan(m *slotmap.Map, n int, keys slotSource, mem *planMemory) Plan {
	parts, groups := mem.groupByNode(m, mem.partition(n, keys))
	return Plan{keys: n, masters: len(m.Shards()), groups: groups, parts: parts}
}

// slotTables is a pool of lookup tables for planMemory.partition. For each slot, a table holds the index of the slot's
// Part plus one. Zero means that the slot has no Part yet. A table must be zeroed before it returns to the pool.
var slotTables = sync.Pool{New: func() any { return new([hashtag.Slots]uint16) }}

// A planMemory holds reusable buffers for a Plan and its requests. Building a new plan in these buffers invalidates
// the previous plan.
type planMemory struct {
	parts, sorted []Part
	partOf        []uint16
	positions     []int
	groups        []Group
	perKey        perKeyMemory
	rounds        rounds
	senders       []sender
}

var planMemories = sync.Pool{New: func() any { return new(planMemory) }}

// maxKept is the size limit, in keys, for reusing a planMemory. A larger one is left to the garbage collector.
const maxKept = 16 << 10

// recycle makes mem available to other calls. The plans that are stored in mem must not be used
// afterwards.
func (mem *planMemory) recycle() {
	if max(cap(mem.positions), cap(mem.perKey.places)) > maxKept {
		return
	}
	mem.rounds = rounds{}
	clear(mem.senders)
	clear(mem.groups) // let the garbage collector free the address strings in the groups
	clear(mem.perKey.groups)
	planMemories.Put(mem)
}

// resize returns s with n elements, whose contents are undefined.
func resize[E any](s []E, n int) []E { return slices.Grow(s[:0], n)[:n] }

// partition groups n keys by slot. The slots are in the order in which they first appear.
func (mem *planMemory) partition(n int, keys slotSource) []Part {
	table := slotTables.Get().(*[hashtag.Slots]uint16)
	mem.partOf, mem.positions = resize(mem.partOf, n), resize(mem.positions, n)
	parts, partOf, positions := slices.Grow(mem.parts[:0], min(n, hashtag.Slots)), mem.partOf, mem.positions
	clear(positions)
	sizes := positions // number of keys per part; shares memory with `positions`, which is filled later
	for i := range n {
		s := keys.slot(i)
		if table[s] == 0 {
			parts = append(parts, Part{Slot: s})
			table[s] = uint16(len(parts))
		}
		partOf[i] = table[s] - 1
		sizes[partOf[i]]++
	}
	taken := 0
	for i := range parts {
		table[parts[i].Slot] = 0
		size := sizes[i]
		parts[i].Keys = positions[taken : taken : taken+size]
		taken += size
	}
	slotTables.Put(table)
	mem.parts = parts
	for i, p := range partOf {
		parts[p].Keys = append(parts[p].Keys, i)
	}
	return parts
}

// groupByNode groups parts by the master of their slots, in the order of the slot map. Slots
// without a master come last.
func (mem *planMemory) groupByNode(m *slotmap.Map, parts []Part) ([]Part, []Group) {
	if len(parts) == 0 {
		return nil, nil
	}
	shards := m.Shards()
	var few [16]int
	sizes := append(few[:0], make([]int, len(shards)+1)...)
	node := func(p Part) int {
		if i := m.Index(p.Slot); i >= 0 {
			return i
		}
		return len(shards)
	}
	for _, p := range parts {
		sizes[node(p)]++
	}
	sorted := resize(mem.sorted, len(parts))
	groups := slices.Grow(mem.groups[:0], len(sizes))
	taken := 0
	for i, size := range sizes {
		if size == 0 {
			continue
		}
		addr := ""
		if i < len(shards) {
			addr = shards[i].Master.Addr
		}
		groups = append(groups, Group{Addr: addr, Parts: sorted[taken : taken : taken+size]})
		taken += size
		sizes[i] = len(groups) // reuse sizes[i]: it now holds the index of the group, plus one
	}
	for _, p := range parts {
		g := &groups[sizes[node(p)]-1]
		g.Parts = append(g.Parts, p)
	}
	mem.sorted, mem.groups = sorted, groups
	return sorted, groups
}

// perKeyMemory holds the buffers of onePartPerKey.
type perKeyMemory struct {
	places    []place // by the position of the key
	positions []int
	parts     []Part
	groups    []Group
}

// A place says where a key is in a plan.
type place struct {
	slot  uint16
	group uint16 // its index plus one; 0 if the plan lacks the key
}

// onePartPerKey returns the parts and groups of p, but with a part for each key. The call has n keys. Each node gets its keys in
// the caller's order: in the order of their slots, each step of a large call would miss the processor's cache.
func (mem *planMemory) onePartPerKey(p *Plan, n int) ([]Part, []Group) {
	m := &mem.perKey
	m.places, m.groups = resize(m.places, n), resize(m.groups, len(p.groups))
	m.positions, m.parts = slices.Grow(m.positions[:0], p.keys), resize(m.parts, p.keys)
	clear(m.places)
	taken := 0
	for g, group := range p.groups {
		first := taken
		for _, part := range group.Parts {
			for _, i := range part.Keys {
				m.places[i] = place{part.Slot, uint16(g + 1)}
			}
			taken += len(part.Keys)
		}
		m.groups[g] = Group{Addr: group.Addr, Parts: m.parts[first:first:taken]}
	}
	for i, at := range m.places {
		if at.group > 0 {
			m.positions = append(m.positions, i)
			g := &m.groups[at.group-1]
			g.Parts = append(g.Parts, Part{Slot: at.slot, Keys: slices.Clip(m.positions[len(m.positions)-1:])})
		}
	}
	return m.parts[:taken], m.groups
}
