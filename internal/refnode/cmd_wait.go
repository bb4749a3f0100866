package refnode

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// waitReplicas runs the command WAIT. The reply is the number of replicas that have applied all
// earlier writes. The client is blocked until this number is high enough, or until the timeout.
func (r *request) waitReplicas() {
	if r.node.isReplica() {
		r.fail("ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is " +
			"configured to be writable (which is not the default) writes to replicas are just local and are not propagated.")
		return
	}
	wanted, ok := decimal.Parse(r.args[1])
	if !ok {
		r.fail("ERR value is not an integer or out of range")
		return
	}
	ms, ok := r.milliseconds(2)
	if !ok {
		return
	}
	offset := r.node.lastWriteOffset()
	attempt := func(r *request) bool {
		count := int64(r.node.replicasAt(offset))
		if count < wanted && !r.mustNotBlock {
			return false
		}
		r.int(count)
		return true
	}
	if !attempt(r) {
		r.node.requestAcks()
		timeout := time.Duration(min(ms, maxPause)) * time.Millisecond
		r.blocked = &blockedClient{session: r.session, spec: r.spec, timeout: timeout, done: make(chan struct{}), attempt: attempt}
	}
}

// lastWriteOffset returns the replication offset that a replica must reach to have all writes made so far.
func (n *Node) lastWriteOffset() int64 {
	if n.stream != nil {
		return n.stream.lastWrite
	}
	return n.offset
}

// replicasAt returns the number of replicas that have reached the offset.
func (n *Node) replicasAt(offset int64) (count int) {
	for _, r := range n.replicaStates() {
		if r.offset >= offset {
			count++
		}
	}
	return count
}

// serveWaitCommands checks all clients that are blocked in WAIT. It replies to a client if
// enough replicas have now applied all writes.
func (n *Node) serveWaitCommands() {
	for w := range n.blocked.all {
		if !w.waitsForReplicas() {
			continue
		}
		r := request{node: n, session: w.session, spec: w.spec}
		if w.attempt(&r) {
			n.unblock(w, r.out)
		}
	}
}

// waitsForReplicas reports whether the client is blocked in WAIT. All other blocked clients
// wait for keys.
func (w *blockedClient) waitsForReplicas() bool { return len(w.names) == 0 }

// timeoutReply returns the reply for a client whose timeout has passed.
func (n *Node) timeoutReply(w *blockedClient) []byte {
	if w.waitsForReplicas() {
		r := request{node: n, session: w.session, spec: w.spec, mustNotBlock: true}
		w.attempt(&r)
		return r.out
	}
	return w.session.proto.AppendNullArray(nil)
}
