package slotmap

import (
	"fmt"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
)

// Delta is the difference between two Maps.
type Delta struct {
	From, To *Map
	// Moves contains the slots whose master address has changed, in ascending order. Adjacent slots with the same
	// change are in one Move.
	Moves []Move
	// Joined lists the nodes that are only in the new Map. Left lists the nodes that are only in the old Map. Nodes are
	// compared by address.
	Joined, Left []Node
}

// Move is a range of slots whose master differs between two Maps.
type Move struct {
	Range
	// From and To are the addresses of the old and the new master. "" means that the slots are not served.
	From, To string
}

// Diff returns the difference between two Maps. A nil Map is treated as empty.
func Diff(old, new *Map) Delta {
	return Delta{
		From:   old,
		To:     new,
		Moves:  moves(old, new),
		Joined: missing(new.Nodes(), old.Nodes()),
		Left:   missing(old.Nodes(), new.Nodes()),
	}
}

// Empty reports whether the two Maps are equal in every detail. It can return false even if no slot has moved and no
// node has joined or left. For example, a node may have a new ID or host name, or a replica may have a new master.
func (d Delta) Empty() bool {
	return len(d.Moves) == 0 && len(d.Joined) == 0 && len(d.Left) == 0 && d.From.same(d.To)
}

// String describes the difference in one line, such as
// "5061: 10.0.0.1:7000 to 10.0.0.2:7000; joined 10.0.0.2:7000".
func (d Delta) String() string {
	var parts []string
	if len(d.Moves) > 0 {
		parts = append(parts, list(d.Moves, 8))
	}
	if len(d.Joined) > 0 {
		parts = append(parts, "joined "+addrs(d.Joined, 8))
	}
	if len(d.Left) > 0 {
		parts = append(parts, "left "+addrs(d.Left, 8))
	}
	switch {
	case len(parts) > 0:
		return strings.Join(parts, "; ")
	case d.Empty():
		return "no change"
	default:
		return "same masters and nodes, other details"
	}
}

// String returns m as "0-100: 10.0.0.1:7000 to 10.0.0.2:7000".
func (m Move) String() string {
	return fmt.Sprintf("%v: %s to %s", m.Range, orNobody(m.From), orNobody(m.To))
}

func orNobody(addr string) string {
	if addr == "" {
		return "nobody"
	}
	return addr
}

// moves returns the slots whose master has changed. It compares shard indexes (see translate), which is
// faster than comparing addresses for all 16384 slots.
func moves(from, to *Map) []Move {
	same := translate(from, to)
	var moved []Move
	for first := 0; first < hashtag.Slots; {
		run := commonRange(from, to, uint16(first))
		first = int(run.Last) + 1
		if same[from.Index(run.First)+1] != to.Index(run.First)+1 {
			moved = append(moved, Move{Range: run, From: from.Master(run.First), To: to.Master(run.First)})
		}
	}
	return moved
}

// commonRange returns the longest range that starts at the slot `first` and in which neither Map changes from one
// shard to another. Unserved slots are treated as a shard of their own.
func commonRange(from, to *Map, first uint16) Range {
	a, b := from.Index(first), to.Index(first)
	last := first
	for last+1 < hashtag.Slots && from.Index(last+1) == a && to.Index(last+1) == b {
		last++
	}
	return Range{First: first, Last: last}
}

// translate maps the positions of the shards in the old Map (`from`) to their positions in the new Map (`to`). Two
// shards match if their masters have the same address. The result is indexed by the old position. It contains the new
// position, or -1 if the shard is gone.
//
// Positions start at 1. Position 0 stands for the unserved slots in both Maps.
func translate(from, to *Map) []int {
	at := make(map[string]int, len(to.Shards()))
	for i, s := range to.Shards() {
		at[s.Master.Addr] = i + 1
	}
	same := make([]int, len(from.Shards())+1)
	for i, s := range from.Shards() {
		same[i+1] = -1
		if j, ok := at[s.Master.Addr]; ok {
			same[i+1] = j
		}
	}
	return same
}

// missing returns the nodes whose addresses do not occur in the slice `others`.
func missing(nodes, others []Node) []Node {
	known := make(map[string]bool, len(others))
	for _, n := range others {
		known[n.Addr] = true
	}
	var rest []Node
	for _, n := range nodes {
		if !known[n.Addr] {
			rest = append(rest, n)
		}
	}
	return rest
}

func addrs(nodes []Node, limit int) string {
	items := make([]addr, len(nodes))
	for i, n := range nodes {
		items[i] = addr(n.Addr)
	}
	return list(items, limit)
}

type addr string

func (a addr) String() string { return string(a) }
