package view

// A Node contains what this node knows about one member of the cluster.
type Node struct {
	ID       string // 40 characters 0-9 and a-z
	IP       string // the View's own node has an empty IP until it learns its address from another node
	Hostname string // empty if the node has no hostname
	Port     int    // port for clients
	BusPort  int
	Zone     string // availability zone; empty if the node has none

	// MasterID is the ID of the node's master, or empty if the node is a master. The master may be missing from
	// the view, because it was removed or has not been added yet.
	MasterID string

	// ConfigEpoch is the epoch with which a master claims its slots. A replica announces the
	// ConfigEpoch of its master.
	ConfigEpoch uint64

	// Offset is the replication offset in bytes. A replica with offset 0 is still loading,
	// and CLUSTER SLOTS does not list it.
	Offset int64

	Fail       bool // the cluster agrees that the node is down
	PFail      bool // possible failure: the View's own node cannot reach this node
	NoFailover bool // the node is a replica that must not be promoted
	Handshake  bool // the first contact with the node is still in progress, so its real ID is unknown; it is neither master nor replica
	NoAddr     bool // the address is unknown: IP is empty, and the ports are 0

	PingSent     int64 // Unix time in ms of the last ping without an answer; 0 if there is none
	PongReceived int64 // Unix time in ms of the last pong; 0 if there was none
	Connected    bool  // true if there is a cluster bus connection to this member; unused for the View's own node

	ownership
}

// ownership summarizes the slots of one node. It is derived from View.owners.
type ownership struct {
	slots int // number of slots that the node owns
	// set caches the slots of the node. It is nil when it must be rebuilt. A cached set is never modified,
	// only replaced.
	set     *SlotSet
	disowns bool // the node's last announcement omitted slots that this view still assigns to it
}

// UnknownMaster is the MasterID of a replica that has not yet announced which node is its master.
const UnknownMaster = "-"

// IsMaster reports whether the node is a master, with or without slots.
func (n *Node) IsMaster() bool { return !n.IsReplica() && !n.Handshake }

// IsReplica reports whether the node is a replica, even if its master is unknown.
func (n *Node) IsReplica() bool { return n.MasterID != "" }

// Slots returns the number of slots of the node.
func (n *Node) Slots() int { return n.slots }

// listed reports whether the replica n appears in the reply to CLUSTER SLOTS.
func (n *Node) listed() bool { return !n.Fail && n.Offset != 0 }
