package batch

import "fmt"

// Strategy decides how the requests of a call are sent. [WithStrategy] chooses one, and the program examples/strategies
// measures them.
//
// If all keys share a slot, every strategy sends them as one atomic command or transaction. [Do], [Transactions],
// [HSetAs] and [HMGetAs] always send a request for each entry.
//
// The iterators, such as [MGetSeq], refuse Native.
//
// While a slot moves, its keys are on two nodes. A call over several slots then requests the keys of that slot one by
// one. A call within that slot stays atomic: it waits until its keys are on one node again.
type Strategy uint8

const (
	// Auto is the default. It uses Native if all keys share a slot, Pipelined if they are on one node, and Parallel
	// otherwise.
	Auto Strategy = iota
	// Serial sends one request per key, and waits for each reply. It takes longest, but puts the least load on the cluster.
	// A node that does not answer holds up all later keys.
	Serial
	// Pipelined sends a pipeline to one node after the other, unlike the client's method Pipelined. It keeps at most one
	// node busy. A node that does not answer holds up the later nodes.
	Pipelined
	// Parallel sends a pipeline to all nodes at once, which gives the lowest latency. If the keys exceed the [Limits], each
	// node gets its next pipeline when it has answered the last, whatever the other nodes do.
	Parallel
	// Native sends one atomic command. If the keys do not share a slot, the call fails with slotmesh.ErrCrossSlot, and
	// nothing is sent. A common hash tag puts keys into one slot: see package [github.com/slotmesh/slotmesh/hashtag].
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
