// Package slotmap contains the slot map of a Redis Cluster, which says which shard serves which slot.
//
//	master := client.SlotMap().Master(hashtag.Slot("user:1"))
//
// A [Map] is an immutable snapshot of the cluster, and [Diff] compares two of them. Nodes are identified by their
// address.
//
// The rest is for programs that route commands themselves, because a slotmesh.Client keeps its own map up to date.
// [Parse] reads a reply to CLUSTER SLOTS, and a [Cache] holds the current map.
package slotmap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
)

// Map says which shard serves each slot. It is immutable, so it is safe for concurrent use. Its read methods do not
// allocate memory. The slices and pointers that they return belong to the Map and must not be modified. A nil Map and a
// zero Map have no served slots.
type Map struct {
	door

	index     [hashtag.Slots]uint16 // for each slot, the index of its shard in `shards`, plus one; 0 if the slot is not served
	shards    []Shard
	nodes     []Node
	uncovered []Range // slots that no master serves; valid only if `shards` is not empty

	// These fields identify the Cache that has published the Map, and the Map's version number in that Cache. The
	// Cache sets both before anyone else can see the Map.
	cache   *Cache
	version uint64
}

// allSlots is the range of all slots. An empty Map reports it as its uncovered slots.
var allSlots = []Range{{First: 0, Last: hashtag.Slots - 1}}

// Index returns the position in [Map.Shards] of the shard that serves the slot, or -1 if the slot is not served.
// Callers can use this position to keep their own data for each shard.
func (m *Map) Index(slot uint16) int {
	if m == nil || slot >= hashtag.Slots {
		return -1
	}
	return int(m.index[slot]) - 1
}

// Shard returns the shard that serves the slot, or nil if the slot is not served.
func (m *Map) Shard(slot uint16) *Shard {
	i := m.Index(slot)
	if i < 0 {
		return nil
	}
	return &m.shards[i]
}

// Master returns the address of the master that serves the slot, or "" if the slot is not served.
func (m *Map) Master(slot uint16) string {
	if s := m.Shard(slot); s != nil {
		return s.Master.Addr
	}
	return ""
}

// Shards returns the shards that serve at least one slot, ordered by their first slot. All masters have different
// addresses.
func (m *Map) Shards() []Shard {
	if m == nil {
		return nil
	}
	return m.shards
}

// Nodes returns all nodes without duplicates: first the masters in the order of [Map.Shards], then the replicas.
func (m *Map) Nodes() []Node {
	if m == nil {
		return nil
	}
	return m.nodes
}

// Uncovered returns the slots that no shard serves, in ascending order.
func (m *Map) Uncovered() []Range {
	if len(m.Shards()) == 0 {
		return allSlots
	}
	return m.uncovered
}

// WithMoved applies the reply "MOVED slot addr". It returns a copy of m in which the master at addr serves the slot.
// It returns m itself if nothing changes, if addr is empty, or if the slot number is not valid. The address must have
// the form of [Node.Addr].
//
// If addr is a replica, WithMoved assumes a failover:
//   - The replica becomes a master, and the shard's other replicas follow it.
//   - The old master keeps its other slots until another MOVED reply or a refresh. It does not become a replica,
//     because it may be down.
//
// If addr is unknown, it becomes the master of a new shard without replicas.
//
// A shard that loses its last slot is removed from the Map.
func (m *Map) WithMoved(slot uint16, addr string) *Map {
	if addr == "" || slot >= hashtag.Slots || m.Master(slot) == addr {
		return m
	}
	d := m.draft()
	d.assign(slot, Node{Addr: addr})
	return d.build()
}

// corrected returns a copy of m, with the masters of the given slots taken from the other Map.
// The other Map must have a master for each of these slots.
func (m *Map) corrected(slots map[uint16]bool, other *Map) *Map {
	if len(slots) == 0 {
		return m
	}
	d := m.draft()
	for slot := range slots {
		d.assign(slot, other.Shard(slot).Master)
	}
	return d.build()
}

// String returns a summary such as "3 shards, 6 nodes, all slots served".
func (m *Map) String() string {
	if m == nil {
		return "no slot map"
	}
	return fmt.Sprintf("%s, %s, %s", plural(len(m.shards), "shard"), plural(len(m.nodes), "node"), m.coverage())
}

func (m *Map) coverage() string {
	holes := m.Uncovered()
	switch n := count(holes); n {
	case 0:
		return "all slots served"
	case hashtag.Slots:
		return "no slot served"
	default:
		return fmt.Sprintf("%s not served: %s", plural(n, "slot"), list(holes, 4))
	}
}

// same returns true if two Maps are equal in all details: masters, replicas, host names and ranges.
func (m *Map) same(other *Map) bool {
	return slices.EqualFunc(m.Shards(), other.Shards(), func(a, b Shard) bool {
		return a.Master == b.Master && slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.Ranges, b.Ranges)
	})
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// list joins at most `limit` items, and appends the number of the remaining items.
func list[T fmt.Stringer](items []T, limit int) string {
	var b strings.Builder
	for i, item := range items {
		if i == limit {
			fmt.Fprintf(&b, " and %d more", len(items)-limit)
			break
		}
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(item.String())
	}
	return b.String()
}
