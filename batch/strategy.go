package batch

import "fmt"

// Strategy decides how the requests of a call are sent.
type Strategy uint8

const (
	// Auto is the default. It uses Native if all keys share a slot, Pipelined if they are on one
	// node, and Parallel otherwise. Plan.Pick and Outcomes.Strategy return the strategy that Auto
	// has chosen.
	Auto Strategy = iota
	// Serial sends one request per key, and waits for the reply before it sends the next. It takes
	// longest, but puts the least load on the cluster. There is one exception: if all keys of the call
	// are in one slot, they are sent as one command.
	Serial
	// Pipelined sends all requests for one node in a single write and waits for the replies, then
	// continues with the next node.
	Pipelined
	// Parallel sends one pipeline to each node, to all nodes at the same time. The call takes as long as the slowest
	// node.
	Parallel
	// Native sends one atomic command. All keys must share a slot, for example through a common hash tag. If they do
	// not, the call fails with ErrCrossSlot, and nothing is sent.
	//
	// The other strategies also send one command if all keys share a slot, but they accept keys in different slots too.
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
