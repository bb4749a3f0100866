package routing

import (
	"context"
	"hash/maphash"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// longPipeline is the number of reads whose replies together count as large.
const longPipeline = 256

// chooseLane sets e.lane: see node.Lane. All requests of an exchange use the same connection, so a pipeline keeps its
// order. They must already be encoded, and must be allowed on a shared connection.
func (e *exchange) chooseLane() {
	x := e.wire
	switch e.expected = e.expectedSize(); {
	case e.oldest:
		e.lane = e.node.Pool.OldestLane()
	case x.Tag != nil:
		e.lane = node.TrackedLane + node.Lane(e.expected)
	case e.keepsToReadLane():
		e.lane = node.ReadLane
	case e.movable && e.expected == node.Huge:
		e.lane = node.HugeReadLane
	case e.expected == node.Huge:
		e.borrow = true
	case !e.writes && (e.expected == node.Large || !e.movable): // a read into the caller's buffer is made for large values
		e.lane = node.LargeReadLane
	case !e.writes && len(x.Ends) >= longPipeline:
		e.lane = node.LargeReadLane
	case !e.writes:
		e.lane = node.ReadLane
	case e.expected == node.Large, x.Size() >= node.LargeBytes*max(1, len(x.Ends)) && e.node.Pool.HasManyLargeWrites():
		e.lane = node.LargeWriteLane
	default:
		e.lane = e.writeLane()
	}
}

// keepsToReadLane reports whether e has a page of a scan that another connection could lead to another server. Such a page
// stays with the small reads, whatever its size.
//
// A pipeline that writes should not share their fate. It does so only once its scan has had to start again, because that
// scan might otherwise never end.
func (e *exchange) keepsToReadLane() bool {
	return e.identifies && (!e.writes || e.restarted) && e.owner.atEndpoint()
}

// writeLane returns the lane for an exchange that writes. The command with the least certain reply decides.
func (e *exchange) writeLane() node.Lane {
	lane := node.ShortWriteLane // the writes of a batch, such as MSET and DEL, return no values
	for _, i := range e.items {
		switch to := e.round.route(i); {
		case lane == node.MixedLane:
			return lane
		case to.cmd != nil:
			lane = max(lane, writeLaneOf(to.cmd))
		case to.op == nil:
			return lane
		case len(to.op.Tx) == 0:
			lane = max(lane, writeLaneOf(to.op.Cmd))
		default:
			for _, cmd := range to.op.Tx {
				lane = max(lane, writeLaneOf(cmd))
			}
		}
	}
	return lane
}

func writeLaneOf(cmd redis.Cmder) node.Lane {
	args := cmd.Args()
	switch cmd.(type) {
	case *redis.StatusCmd:
		if len(args) <= 3 || args[len(args)-1] != "get" { // SET ... GET returns the old value
			return node.ShortWriteLane
		}
	case *redis.IntCmd, *redis.BoolCmd, *redis.FloatCmd, *redis.DurationCmd:
		return node.ShortWriteLane
	}
	switch info, ok := command.LookupArgs(args); {
	case !ok:
	case info.Flags&command.ReadOnly != 0:
		return node.MixedLane
	case info.Name == "sort", info.Name == "georadius", info.Name == "georadiusbymember": // writes only with STORE
		return node.MixedLane
	}
	return node.ValueWriteLane
}

// awaitOpening waits for the connection that is being opened.
func (e *exchange) awaitOpening(ctx context.Context) (*conn.Conn, error) {
	if e.borrow {
		return e.opening.Wait(ctx)
	}
	c, lane, err := e.node.Pool.AwaitShared(ctx, e.lane, e.opening)
	e.wire.Lane = uint8(lane)
	return c, err
}

var requestSeed = maphash.MakeSeed()

const (
	// hashedArgs is the number of leading arguments that requestHash uses. Four arguments are enough to include the
	// field of HGET, the range of LRANGE and the first key of EVAL.
	hashedArgs = 4

	// hashedBytes limits how much of each argument requestHash uses: only the last hashedBytes bytes.
	hashedBytes = 256
)

// requestHash returns a hash that identifies a request in node.ReplySizes. If the request is part of a batch, cmd is
// nil and only the slot is hashed.
func requestHash(slot uint16, cmd redis.Cmder) uint64 {
	hash := maphash.Comparable(requestSeed, slot)
	if cmd == nil {
		return hash
	}
	args := cmd.Args()
	for _, arg := range args[:min(len(args), hashedArgs)] {
		hash *= 31
		switch arg := arg.(type) {
		case string:
			hash += maphash.String(requestSeed, arg[max(0, len(arg)-hashedBytes):])
		case []byte:
			hash += maphash.Bytes(requestSeed, arg[max(0, len(arg)-hashedBytes):])
		case int:
			hash += maphash.Comparable(requestSeed, arg)
		case uint64:
			hash += maphash.Comparable(requestSeed, arg)
		case float64:
			hash += maphash.Comparable(requestSeed, arg)
		case int64:
			hash += maphash.Comparable(requestSeed, arg)
		}
	}
	return hash
}

// identify returns the slot and the command of request i, as input for requestHash. For a transaction, it returns the
// first command. A request without keys is treated as if it had slot 16383.
func identify(of round, i int) (slot uint16, cmd redis.Cmder) {
	to := of.route(i)
	if cmd = to.command(); to.op != nil && len(to.op.Tx) > 0 {
		cmd = to.op.Tx[0]
	}
	return uint16(to.slot) % hashtag.Slots, cmd
}

// expectedSize predicts the size of the largest reply in this exchange. The prediction is based on the last replies to
// the same requests.
func (e *exchange) expectedSize() (size node.Size) {
	sizes := &e.owner.sizes
	if _, isBatch := e.round.(*batchRound); !sizes.Any() || isBatch && !e.movable {
		return node.Small
	}
	for _, i := range e.items {
		if slot, cmd := identify(e.round, i); sizes.InSlot(slot) {
			size = max(size, sizes.Last(requestHash(slot, cmd)))
		}
	}
	return size
}

// noteSizes records the reply sizes, so that future requests for large values can use a separate connection.
//
// It also records the size of an incomplete reply. A value can be so large that reading it always times out. If only
// complete replies were recorded, requests for that value would keep using the main shared connection and delay other
// callers.
func (e *exchange) noteSizes() {
	if e.expected == node.Small && e.wire.Largest() < node.LargeBytes {
		return
	}
	for n, i := range e.items {
		if e.last != nil {
			n = e.last[n]
		}
		bytes, complete := e.wire.ReplySize(n)
		size := node.SizeOf(bytes)
		if !complete && size == node.Small {
			return
		}
		if complete && isErrorReply(e.wire.Reply(n)) {
			continue // an error says nothing about the size of the value
		}
		slot, cmd := identify(e.round, i)
		if cmd == nil {
			// The request is part of a batch, so its size is recorded for the whole slot. Record at most Large,
			// because the next batch may read smaller keys of this slot. If the slot were recorded as Huge, that batch
			// could not switch to another connection when its connection stalls.
			size = min(size, node.Large)
		}
		e.owner.sizes.Note(slot, requestHash(slot, cmd), size)
	}
}
