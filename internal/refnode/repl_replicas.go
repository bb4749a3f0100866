package refnode

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// An attachedReplica is a master's record of one replica, in a cluster without the cluster bus. In such a cluster,
// replication does not use the network: the master runs each write directly on the replica, and then replies to the
// client.
type attachedReplica struct {
	node     *Node
	link     *transport.Gate
	detached <-chan struct{}     // closed when the replica is detached: see attachment
	pending  []replicatedCommand // writes that the replica has not applied yet; guarded by the lock of the master
}

// An attachment records which master a replica has. Hold the replica's lock to change it.
//
// When the attachment ends, a master that is waiting for the replica's lock must stop waiting. Otherwise there could
// be a deadlock, because the former replica may now be waiting for the master's lock.
type attachment struct {
	master *Node
	ended  chan struct{} // closed when the attachment ends
}

// master returns the master to which n is attached, or nil.
func (n *Node) master() *Node {
	if b := n.attachment.Load(); b != nil {
		return b.master
	}
	return nil
}

// setMaster replaces the master that n is attached to; nil means no master. The returned channel is closed when the
// new attachment ends. The caller must hold n's lock.
func (n *Node) setMaster(master *Node) (over <-chan struct{}) {
	var next *attachment
	if master != nil {
		next = &attachment{master, make(chan struct{})}
		over = next.ended
	}
	if old := n.attachment.Swap(next); old != nil {
		close(old.ended)
	}
	for _, k := range n.databases {
		clear(k.expiredLocally)
	}
	return over
}

// A replicatedCommand is a command for the replicas, with the time at which it ran on the
// master.
type replicatedCommand struct {
	at   time.Time
	db   int
	args [][]byte
}

// propagate queues a command for all replicas, with the time at which it ran on this node.
func (n *Node) propagate(at time.Time, args [][]byte) {
	if n.script != nil && n.script.localOnly {
		return
	}
	if n.stream != nil {
		n.addToStream(args)
	}
	if len(n.replicas) == 0 {
		return
	}
	e := replicatedCommand{at: at, db: n.keys.id, args: make([][]byte, len(args))}
	for i, arg := range args {
		e.args[i] = slices.Clone(arg)
		n.offset += int64(len(arg))
	}
	for _, f := range n.replicas {
		f.pending = append(f.pending, e)
	}
}

// updateReplicas applies the pending writes to all reachable replicas. It forgets replicas
// that are closed or have another master.
func (n *Node) updateReplicas() {
	if n.isBusy() || isClosed(n.closed) { // a closed node must not replicate: it may have run only a part of a transaction
		return
	}
	n.replicas = slices.DeleteFunc(n.replicas, func(f *attachedReplica) bool { return f.node.ctx.Err() != nil || !f.isAttached() })
	for _, f := range n.replicas {
		if len(f.pending) > 0 && !f.link.IsShut() && f.acquire(n) {
			f.applyPending(n)
			f.node.release()
		}
	}
	n.serveWaitCommands()
}

func (f *attachedReplica) isAttached() bool {
	select {
	case <-f.detached:
		return false
	default:
		return true
	}
}

// acquire takes the replica's lock. The caller must hold the master's lock. The result is false if the replica is
// paused, closed, detached or busy with a script.
//
// The result is also false if the master is closed while acquire waits. The replica then misses the pending writes.
// This is safe, because the closed master never acknowledges these writes to its clients.
func (f *attachedReplica) acquire(master *Node) bool {
	select {
	case f.node.lock <- struct{}{}:
	case <-*f.node.paused.Load():
		return false
	case <-f.node.closed:
		return false
	case <-f.detached:
		return false
	case <-master.closed:
		return false
	}
	if !f.isAttached() || f.node.isBusy() {
		f.node.release()
		return false
	}
	return f.node.keepLock()
}

// applyPending runs the pending writes on the replica. The caller must hold the locks of both nodes.
//
// It also restores keys that have expired on the replica but still exist on the master. This can happen if the master
// extends a key's TTL while the replica is unreachable.
func (f *attachedReplica) applyPending(master *Node) {
	size := int(f.lag())
	master.traffic.add(replicationOutput, size)
	f.node.traffic.add(replicationInput, size)
	for _, e := range f.pending {
		f.node.masterRequest.session.db = e.db
		f.node.apply(e.at, e.args)
	}
	f.pending = nil
	f.node.offset = master.offset
	for _, k := range f.node.databases {
		f.node.masterRequest.session.db = k.id
		for key := range k.expiredLocally {
			master.inDatabase(k.id, func() { f.node.apply(master.dataNow(), master.restoreCommand(key)) })
		}
		clear(k.expiredLocally)
	}
}

// Attach starts replication from n to the given replica, after detaching the replica from its previous master. It
// returns ErrNotReplica if the replica's view does not name n as the master.
//
// Attach first copies all keys. Keys that cannot be copied are skipped and listed in the error. From then on, every
// write is replicated.
//
// The parameter `link` simulates the network between the two nodes: while that gate is shut, replication pauses.
func (n *Node) Attach(replica *Node, link *transport.Gate) error {
	if old := replica.master(); old != nil && old != n {
		_ = old.Detach(replica)
	}
	if !n.acquireUnlessPaused(nil) {
		return ErrUnavailable
	}
	defer n.release()
	if n.isReplicaOf(replica) {
		return ErrNotReplica
	}
	if !replica.acquireUnlessPaused(n.closed) {
		return ErrUnavailable
	}
	defer replica.release()
	if replica.view.Myself().MasterID != n.view.Myself().ID {
		return ErrNotReplica
	}
	over := replica.setMaster(n)
	replica.flushAll()
	err := n.copyAllTo(replica)
	n.offset = max(n.offset, 1) // an offset of 0 would hide the replica from CLUSTER SLOTS
	replica.offset = n.offset
	n.detach(replica)
	n.replicas = append(n.replicas, &attachedReplica{node: replica, link: link, detached: over})
	n.serveWaitCommands()
	return err
}

// isReplicaOf reports whether n replicates the given node, either directly or through a chain of replicas.
//
// Call isReplicaOf before n waits for the lock of another node. A replica must not wait for its master's lock: a
// master waits for the locks of its replicas, so the two could deadlock.
//
// As a side effect, isReplicaOf detaches n from its old master if n has been promoted.
func (n *Node) isReplicaOf(master *Node) bool {
	if !n.isReplica() {
		n.setMaster(nil)
	}
	for m := n.master(); m != nil; m = m.master() {
		if m == master {
			return true
		}
	}
	return false
}

// copyAllTo copies the functions and all databases to an empty node.
func (n *Node) copyAllTo(to *Node) error {
	err := to.restoreLibraries(n.librarySources(), "flush")
	for k := range n.eachDatabase() {
		to.inDatabase(k.id, func() { err = errors.Join(err, n.copyTo(to)) })
	}
	return err
}

// copyTo copies all keys of the selected database to the replica.
func (n *Node) copyTo(replica *Node) error {
	if n.keys.count == 0 {
		return nil
	}
	var errs []error
	for _, keys := range n.keys.slots {
		for key := range keys {
			v, err := n.keys.data.Snapshot(key)
			if err != nil {
				errs = append(errs, fmt.Errorf("copy key %q: %w", key, err))
				continue
			}
			at, _ := n.keys.data.Deadline(key)
			replica.setValue(key, v, at)
		}
	}
	return errors.Join(errs...)
}

// Detach ends the replication from n to the replica. The replica keeps its
// data.
func (n *Node) Detach(replica *Node) error {
	if !n.acquireUnlessPaused(nil) {
		return ErrUnavailable
	}
	defer n.release()
	n.detach(replica)
	return nil
}

func (n *Node) detach(replica *Node) {
	n.replicas = slices.DeleteFunc(n.replicas, func(f *attachedReplica) bool { return f.node == replica })
}

// UpdateReplicas applies the writes that the replicas of n missed while they were disconnected from n. If n is paused,
// UpdateReplicas returns ErrUnavailable at once.
func (n *Node) UpdateReplicas() error {
	if !n.updateReplicasUnless(nil) {
		return ErrUnavailable
	}
	return nil
}

// updateReplicasUnless locks n and updates its replicas. It returns false without updating if n is paused or closed,
// or if the channel giveUp is closed before it gets the lock.
func (n *Node) updateReplicasUnless(giveUp <-chan struct{}) (updated bool) {
	if !n.acquireUnlessPaused(giveUp) {
		return false
	}
	defer n.release()
	n.updateReplicas()
	return true
}
