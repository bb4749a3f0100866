package routing

import (
	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A request is a command or a transaction, with all that the router needs to know of it. It is resolved once, and keeps this form on its
// whole way: an operation only adds what has happened to it.
type request struct {
	dispatch.Op

	info   *command.Info  // nil for a transaction, and before describe
	traits command.Traits // of its command, or of all commands of its transaction
	at     int32          // position among the caller's commands
	bytes  int32          // estimated size in the wire format; 0 before operation.measure

	kind      requestKind
	zeroCopy  bool // large arguments are sent without a copy, and the field `bytes` does not count them
	atMasters bool // see splitAt.atMasters
	ahead     bool // its code is loaded before each attempt, because it cannot be sent again if that is missing
}

// The flags of a request that only the router knows.
const (
	// listing marks KEYS, the scans and their kin: see ReadFrom.wantsMaster.
	listing = dispatch.FromReplica << (iota + 1)
	// waitsAtSilentNode marks a read that keeps waiting at a silent node: see conn.WaitsAtSilentNode.
	waitsAtSilentNode
	// once marks a request that must not leave its connection for another, because its reply goes to the caller's io.Writer or buffer.
	once
)

// A requestKind marks the few commands that need more than being sent to their node.
type requestKind uint8

const (
	scansKey       requestKind = iota + 1 // HSCAN, SSCAN or ZSCAN
	publishes                             // PUBLISH or SPUBLISH
	setsWithExpiry                        // MSETEX in a cluster
	isUnroutable                          // see unroutable
	callsCode                             // EVALSHA or FCALL
)

// maySplit reports whether a request of this kind must pass Router.splitCommand.
func (k requestKind) maySplit() bool { return scansKey <= k && k <= isUnroutable }

// setCmd sets the command of q. cmd may be a wrapper from command.Marshal, but replies are decoded by the type of the original.
func (q *request) setCmd(cmd redis.Cmder) {
	q.Cmd = cmd
	if command.IsMarshaled(cmd) {
		q.Cmd, q.Marshaled = command.Original(cmd), cmd
	}
}

// sentCmd returns the command whose arguments are sent for q.Cmd.
func (q *request) sentCmd() redis.Cmder {
	if q.Marshaled != nil {
		return q.Marshaled
	}
	return q.Cmd
}

// call returns the command of q, which must be no transaction.
func (q *request) call() command.Call {
	return command.Call{Info: q.info, Args: q.sentCmd().Args(), Traits: q.traits}
}

// asOp returns an op that sends q.
func (q *request) asOp() *operation {
	op := &operation{request: *q}
	if q.zeroCopy { // an op copies its arguments, and must be measured again
		op.zeroCopy, op.bytes = false, 0
	}
	return op
}

// fillsBuffer reports whether the command copies its value to the caller's buffer, as GetToBuffer does.
func (q *request) fillsBuffer() bool {
	if q.Flags&once == 0 {
		return false
	}
	_, fills := q.Cmd.(*redis.ZeroCopyStringCmd)
	return fills
}

// take stores a reply in the command, and returns nil or redis.Nil. With keep = true, the command may point into the reply's memory.
//
// If isComplete is false, exchange.result must handle the reply: it is an error, has the wrong type, or goes to the caller's io.Writer.
func (q *request) take(decoder *decode.Decoder, reply []byte, keep bool) (err error, isComplete bool) {
	if q.Flags&once != 0 || resp.IsError(reply) {
		return nil, false
	}
	err = decoder.Reply(q.Cmd, reply, keep)
	return err, err == nil || err == redis.Nil
}
