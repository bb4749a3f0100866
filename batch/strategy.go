package batch

import "fmt"

// Strategy decides how the requests of a call are sent. The default, [Auto], suits most calls, and [WithStrategy]
// chooses another. The program examples/strategies measures them on your machine.
//
// While a slot moves, its keys are on two nodes. A call over several slots then requests the keys of that slot one by
// one. A call within that slot stays atomic: it waits until its keys are on one node again.
type Strategy uint8

const (
	// Auto is the default. It uses Native if all keys share a slot, Pipelined if they are on one
	// node, and Parallel otherwise. Plan.Pick and Outcomes.Strategy return the strategy that Auto
	// has chosen.
	Auto Strategy = iota
	// Serial sends one request per key, and waits for the reply before it sends the next. It takes longest, but puts
	// the least load on the cluster, so it suits background jobs. If all keys of the call are in one slot, they are
	// sent as one command. A node that does not answer holds up all later keys.
	Serial
	// Pipelined sends a pipeline to one node after the other, unlike the method Pipelined of slotmesh.Client, which
	// sends to all nodes at once. It takes one round trip per node, and keeps at most one node busy. A node that
	// does not answer holds up the later nodes.
	Pipelined
	// Parallel sends one pipeline to each node, to all nodes at the same time. If the keys exceed the [Limits], each
	// node gets its next pipeline when it has answered the last, whatever the other nodes do. The call takes as long
	// as the slowest node. This gives the lowest latency for keys on several nodes.
	Parallel
	// Native sends one atomic command. If the keys do not share a slot, the call fails with slotmesh.ErrCrossSlot, and
	// nothing is sent. The other strategies also send one command if all keys share a slot, but accept other keys too.
	//
	// A common hash tag puts keys into one slot: for {user:1}:name and {user:1}:mail, only user:1 is hashed. All keys
	// with one tag stay on one node, even if you add nodes. So use one tag per user or order, never one for a whole
	// table. [Plan.Skew] measures how uneven the load is.
	Native
)

// String returns the name of the strategy in lower case.
func (s Strategy) String() string {
	switch s {
	case Auto:
		return "auto"
	case Serial:
		return "serial"
	case Pipelined:
		return "pipelined"
	case Parallel:
		return "parallel"
	case Native:
		return "native"
	default:
		return fmt.Sprintf("strategy(%d)", uint8(s))
	}
}

func (s Strategy) valid() bool { return s <= Native }
