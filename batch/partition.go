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

// slotTables is a pool of tables with a number for each slot. A table must be zeroed before it returns to the pool.
var slotTables = sync.Pool{New: func() any { return new(slotTable) }}

type slotTable [hashtag.Slots]uint32

func (t *slotTable) of(slot uint16) *uint32 { return &t[slot%hashtag.Slots] } // the remainder saves a check of the bounds

// A planMemory holds reusable buffers for a Plan and its requests. Building a new plan in these buffers invalidates
// the previous plan.
type planMemory struct {
	slotOf    []uint16 // by the position of the key
	slots     []uint16 // each once, in the order in which they first appear
	parts     []Part
	positions []int
	groups    []Group
	perKey    perKeyMemory
	rounds    rounds
	senders   []sender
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

// newPlan is like NewPlan, but takes the slots of n keys from a slotSource, and builds the plan in the buffers of mem.
//
// It is a counting sort by node and by slot, which writes each part and each position once.
func newPlan(m *slotmap.Map, n int, keys slotSource, mem *planMemory) Plan {
	table := slotTables.Get().(*slotTable)
	slotOf, slots := mem.countKeys(n, keys, table)
	var few [16]int
	next := append(few[:0], make([]int, len(m.Shards())+1)...) // by the result of m.Index plus one
	for _, slot := range slots {
		next[m.Index(slot)+1]++
	}
	mem.makeGroups(m, next)

	// The table now changes from the number of a slot's keys to the index of its next position.
	parts, positions, taken := mem.parts, mem.positions, uint32(0)
	for _, slot := range slots {
		at, first := &next[m.Index(slot)+1], taken
		taken += *table.of(slot)
		parts[*at] = Part{Slot: slot, Keys: positions[first:taken:taken]}
		*at, *table.of(slot) = *at+1, first
	}
	for i, slot := range slotOf {
		positions[*table.of(slot)] = i
		*table.of(slot)++
	}
	for _, slot := range slots {
		*table.of(slot) = 0
	}
	slotTables.Put(table)
	return Plan{keys: n, masters: len(m.Shards()), groups: mem.groups, parts: parts}
}

// countKeys counts the keys of each slot in the table, and returns mem.slotOf and mem.slots. It makes room for the parts.
func (mem *planMemory) countKeys(n int, keys slotSource, table *slotTable) (slotOf, slots []uint16) {
	slotOf, slots = resize(mem.slotOf, n), resize(mem.slots, min(n, hashtag.Slots))
	for i := range slotOf {
		slotOf[i] = keys.slot(i)
	}
	found := 0
	for _, slot := range slotOf {
		if *table.of(slot) == 0 {
			slots[found] = slot
			found++
		}
		*table.of(slot)++
	}
	mem.slotOf, mem.slots = slotOf, slots[:found]
	mem.positions, mem.parts = resize(mem.positions, n), resize(mem.parts, found)
	return mem.slotOf, mem.slots
}

// makeGroups divides mem.parts among the nodes, in the order of the slot map. Slots without a master come last.
//
// sizes[0] is the number of those slots, and sizes[i+1] the number of parts for shard i. Each becomes the index of the group's first part.
func (mem *planMemory) makeGroups(m *slotmap.Map, sizes []int) {
	mem.groups = mem.groups[:0]
	taken := 0
	add := func(addr string, size *int) {
		first := taken
		taken += *size
		if taken > first {
			mem.groups = append(mem.groups, Group{Addr: addr, Parts: mem.parts[first:taken:taken]})
		}
		*size = first
	}
	shards := m.Shards()
	for i := range shards {
		add(shards[i].Master.Addr, &sizes[i+1])
	}
	add("", &sizes[0])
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
