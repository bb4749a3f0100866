package routing

import (
	"slices"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// maxReadAtOnce is the size of a full TLS record, and of a server's read (PROTO_IOBUF_LEN). The server runs the requests of one read
// before it writes their replies.
const maxReadAtOnce = 16 << 10

// barriers returns the RequestBatch.Barriers that keep popped data from node.Bugs.CutsPiledReplies. A part that takes data fits into one
// read, so its replies cannot grow while they wait for the socket. Other parts have any length, because each costs a round trip.
func (e *exchange) barriers() (barriers []int) {
	x := e.requestBatch
	if !e.Conn.Server.Bugs.CutsPiledReplies || e.Use == node.Shared || x.Size() <= maxReadAtOnce {
		return nil
	}
	taking := e.takingReplies()
	partStart, partTakes := 0, false
	for i, end := range x.Ends {
		_, takes := slices.BinarySearch(taking, i)
		partTakes = partTakes || takes
		if i > 0 && partTakes && end-partStart > maxReadAtOnce {
			barriers = append(barriers, i)
			partStart, partTakes = x.Ends[i-1], takes
		}
	}
	return barriers
}

// takingReplies returns the indexes of the replies with popped data, in ascending order. For a transaction, that is the reply to EXEC.
func (e *exchange) takingReplies() (replies []int) {
	for n, i := range e.items {
		if !takesData(e.round, i) {
			continue
		}
		reply := e.lastReply(n)
		if op := e.round.route(i).op; op != nil {
			reply -= len(op.waits())
		}
		replies = append(replies, reply)
	}
	return replies
}

func takesData(of round, i int) bool {
	for cmd := range sentCommands(of, i) {
		if info, known := command.LookupArgs(cmd.Args()); known && info.TakesData() {
			return true
		}
	}
	return false
}
