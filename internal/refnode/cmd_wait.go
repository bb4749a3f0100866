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
	if ms, ok := r.milliseconds(2); ok {
		offset := r.node.lastWriteOffset()
		r.awaitReplicas(wanted, ms, func() int { return r.node.replicasAt(offset) }, (*request).int)
	}
}

// waitForAOF runs the command WAITAOF. A node has no disk. With the parameter appendonly, it takes each write as saved
// at once, and assumes the same of its replicas.
func (r *request) waitForAOF() {
	local, isNumber := decimal.Parse(r.args[1])
	wanted, isCount := decimal.Parse(r.args[2])
	switch {
	case !isNumber:
		r.fail("ERR value is not an integer or out of range")
		return
	case local < 0 || local > 1:
		r.fail("ERR value is out of range, value must between 0 and 1")
		return
	case !isCount || wanted < 0:
		r.fail("ERR value is out of range, must be positive")
		return
	}
	n := r.node
	saves, offset := n.parameter("appendonly") == "yes", n.lastWriteOffset()
	reply := func(r *request, count int64) {
		r.array(2)
		r.ints(map[bool]int64{true: 1}[saves], count)
	}
	switch ms, ok := r.milliseconds(3); {
	case !ok:
	case n.isReplica():
		r.fail("ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated.")
	case saves:
		r.awaitReplicas(wanted, ms, func() int { return n.replicasAt(offset) }, reply)
	case local == 1:
		r.fail("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.")
	default:
		r.awaitReplicas(wanted, ms, func() int { return 0 }, reply)
	}
}

// awaitReplicas blocks the client until `count` returns the wanted number of replicas, or until the timeout.
func (r *request) awaitReplicas(wanted, ms int64, count func() int, reply func(r *request, count int64)) {
	attempt := func(r *request) bool {
		n := int64(count())
		if n < wanted && !r.mustNotBlock {
			return false
		}
		reply(r, n)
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
