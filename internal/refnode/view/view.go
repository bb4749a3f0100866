// Package view stores what one node knows of its cluster. It also makes all decisions that
// depend on this knowledge: whether the node serves a command, how the CLUSTER commands work,
// which node owns a slot, and whether the cluster is up.
//
// The package uses no sockets, clocks, goroutines or locks. A [View] is not safe for
// concurrent use: the node that uses it must hold its own lock during each call. After a call,
// [View.TakeChanges] returns the actions that the node must perform, for example to start the
// replication from a new master.
package view

import (
	"cmp"
	"slices"

	"github.com/slotmesh/slotmesh/hashtag"
)

// A View contains what one node knows of its cluster. In the comments, "this node" is the node
// to which the View belongs. A View is not safe for concurrent use.
type View struct {
	me    *Node
	nodes []*Node // this node first; the other nodes are sorted by ID
	byID  map[string]*Node

	settings  Settings
	epoch     uint64 // currentEpoch in Redis; at least as high as the ConfigEpoch of every node
	voteEpoch uint64 // the last epoch in which this node has voted

	owners    [hashtag.Slots]*Node
	assigned  int     // number of slots with an owner
	unclaimed SlotSet // slots that still have an owner in `owners`, although that node no longer claims them

	migrating map[uint16]*Node // the target of each migrating slot
	importing map[uint16]*Node // the source of each importing slot

	state      State // valid only if stateKnown is true
	minority   bool  // this node cannot reach a majority of the masters; valid only if stateKnown is true
	stateKnown bool
	heldDown   bool // forces State to return Fail; see HoldDown

	changes Changes
}

// New returns the view of a node that knows only itself. The view has [DefaultSettings]. Its
// current epoch is the ConfigEpoch of the node.
func New(self Node) *View {
	me := &self
	me.ownership = ownership{}
	return &View{
		me: me, nodes: []*Node{me}, byID: map[string]*Node{me.ID: me},
		settings:  DefaultSettings(),
		epoch:     me.ConfigEpoch,
		migrating: map[uint16]*Node{},
		importing: map[uint16]*Node{},
	}
}

// Myself returns the node to which this view belongs. The comment of [View.Node] says which
// fields the caller may change.
func (v *View) Myself() *Node { return v.me }

// MyID returns the reply to CLUSTER MYID.
func (v *View) MyID() string { return v.me.ID }

// Node returns the node with the given ID. The pointer is valid as long as the node is in the view.
//
// The caller may directly change the node's addresses, replication offset, ping and pong times, and Connected flag.
// Change the role, the epoch and the failure flags only through methods of View, because the view's decisions depend
// on them.
func (v *View) Node(id string) (n *Node, ok bool) {
	n, ok = v.byID[id]
	return n, ok
}

// Known is like [View.Node], but returns an [Error] if the id is unknown.
func (v *View) Known(id string) (*Node, error) {
	if n, ok := v.byID[id]; ok {
		return n, nil
	}
	return nil, unknownNode(id)
}

// Nodes returns the known nodes: first this node, then the other nodes, sorted by ID.
func (v *View) Nodes() []*Node { return slices.Clone(v.nodes) }

// Len returns the number of known nodes, including this node.
func (v *View) Len() int { return len(v.nodes) }

// Owner returns the master that owns the slot, or nil if the slot is unassigned.
func (v *View) Owner(slot uint16) *Node { return v.owners[slot] }

// Migrating returns the target of a migrating slot. For all other slots it returns nil.
func (v *View) Migrating(slot uint16) *Node { return v.migrating[slot] }

// Importing returns the source of an importing slot. For all other slots it returns nil.
func (v *View) Importing(slot uint16) *Node { return v.importing[slot] }

// Slots returns the number of slots of this node. See [Node.Slots] for other nodes, and
// [View.Ranges] for the slots themselves.
func (v *View) Slots() int { return v.me.slots }

// Assigned returns the number of slots that have an owner.
func (v *View) Assigned() int { return v.assigned }

// Settings returns the current settings.
func (v *View) Settings() Settings { return v.settings }

// SetSettings replaces the settings.
func (v *View) SetSettings(s Settings) {
	v.settings = s
	v.stateChanged()
}

// insert adds a new node to the list of nodes and keeps the list sorted.
func (v *View) insert(n *Node) {
	others := v.nodes[1:]
	i, _ := slices.BinarySearchFunc(others, n.ID, func(o *Node, id string) int { return cmp.Compare(o.ID, id) })
	v.nodes = slices.Insert(v.nodes, 1+i, n)
	v.byID[n.ID] = n
}

func (v *View) remove(n *Node) {
	v.nodes = slices.DeleteFunc(v.nodes, func(o *Node) bool { return o == n })
	delete(v.byID, n.ID)
}
