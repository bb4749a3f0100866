package slotmap

import (
	"slices"

	"github.com/slotmesh/slotmesh/hashtag"
)

// A draft is a Map under construction. Its shards may be in any order, and some may have no slots.
// Shard.Ranges is not valid until draft.build computes it.
type draft struct {
	m      *Map // the values in m.index are positions in draft.shards, not in m.shards
	shards []Shard

	// positions maps the address of a master to its position in `shards`, and that of a replica to -1. The
	// first call of shardOf fills it.
	positions map[string]int
}

func newDraft() *draft { return &draft{m: new(Map)} }

// draft returns a draft with the content of m. Changes to the draft do not change m.
func (m *Map) draft() *draft {
	d := newDraft()
	if m != nil {
		d.m.index = m.index
		d.shards = slices.Clone(m.shards)
	}
	return d
}

// assign makes the given master serve the slot. If the draft already has a node with the same address, the ID
// and the host name of that node are kept.
func (d *draft) assign(slot uint16, master Node) {
	d.m.index[slot] = uint16(d.shardOf(master) + 1)
}

// shardOf returns the position of the shard that has this master. If there is no such shard, shardOf adds one.
func (d *draft) shardOf(master Node) int {
	if d.positions == nil {
		d.positions = make(map[string]int, 2*len(d.shards))
		for i, s := range d.shards {
			d.positions[s.Master.Addr] = i
			for _, n := range s.Replicas {
				d.positions[n.Addr] = -1
			}
		}
	}
	shard := Shard{Master: master}
	if i, known := d.positions[master.Addr]; i < 0 {
		shard = d.promote(master)
	} else if known {
		return i
	}
	d.positions[master.Addr] = len(d.shards)
	d.shards = append(d.shards, shard)
	return len(d.shards) - 1
}

// promote returns a new shard with the given replica as its master.
//
// It removes the replica from its old shard. The other replicas of the old shard are then
// listed in both shards, the old and the new. See [Map.WithMoved].
func (d *draft) promote(master Node) Shard {
	shard := Shard{Master: master}
	for i := range d.shards {
		s := &d.shards[i]
		at := indexAddr(s.Replicas, master.Addr)
		if at < 0 {
			continue
		}
		shard.Master = s.Replicas[at]
		s.Replicas = slices.Delete(slices.Clone(s.Replicas), at, at+1)
		shard.Replicas = s.Replicas
	}
	return shard
}

// build returns the finished Map. It sorts the shards by their first slot, removes shards without slots, and joins
// adjacent ranges. The draft must not be used afterwards.
func (d *draft) build() *Map {
	m := d.m
	// `position` translates a position in d.shards into a position in m.shards. Both are 1-based.
	position := make([]uint16, len(d.shards)+1)
	for first := 0; first < hashtag.Slots; {
		owner := m.index[first]
		last := first
		for last+1 < hashtag.Slots && m.index[last+1] == owner {
			last++
		}
		run := Range{First: uint16(first), Last: uint16(last)}
		first = last + 1
		if owner == 0 {
			m.uncovered = append(m.uncovered, run)
			continue
		}
		if position[owner] == 0 {
			s := d.shards[owner-1]
			s.Ranges = make([]Range, 0, len(s.Ranges)+1)
			m.shards = append(m.shards, s)
			position[owner] = uint16(len(m.shards))
		}
		m.serve(position[owner], run)
	}
	m.nodes = distinct(m.shards)
	return m
}

// serve assigns a range of slots to a shard. owner is the shard's 1-based position in m.shards.
func (m *Map) serve(owner uint16, run Range) {
	s := &m.shards[owner-1]
	s.Ranges = append(s.Ranges, run)
	fill(m.index[:], run, owner)
}

// fill sets some slots of a table to v. A new client does so about ten times for all slots before it can send its first command,
// and copies are many times faster than a loop.
func fill[T any](table []T, slots Range, v T) {
	part := table[slots.First : int(slots.Last)+1]
	part[0] = v
	for n := 1; n < len(part); n *= 2 {
		copy(part[n:], part[:n])
	}
}

// distinct returns all nodes without duplicates, first the masters and then the replicas.
func distinct(shards []Shard) []Node {
	nodes := make([]Node, 0, 2*len(shards))
	for i := range shards {
		nodes = append(nodes, shards[i].Master)
	}
	seen := make(map[string]bool)
	for i := range shards {
		for _, n := range shards[i].Replicas {
			if !seen[n.Addr] {
				seen[n.Addr] = true
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

func indexAddr(nodes []Node, addr string) int {
	return slices.IndexFunc(nodes, func(n Node) bool { return n.Addr == addr })
}
