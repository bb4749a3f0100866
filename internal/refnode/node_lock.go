package refnode

// acquire takes the node's lock. It returns false if the node is closed.
func (n *Node) acquire() bool {
	select {
	case n.lock <- struct{}{}:
		return n.keepLock()
	default:
	}
	select {
	case n.lock <- struct{}{}:
		return n.keepLock()
	case <-n.closed:
		return false
	}
}

// keepLock must be called right after taking the node's lock. If the node is closed, keepLock releases the lock and
// returns false.
func (n *Node) keepLock() bool {
	if n.retired.Load() {
		<-n.lock
		return false
	}
	return true
}

// release releases the node's lock. It first sends pending writes to replicas, and cache invalidations to clients.
func (n *Node) release() {
	n.commitBatch()
	n.sendInvalidations()
	<-n.lock
}

// lockForever takes the lock of a closed node and never releases it, so that nothing can change the node any more. If
// the node is paused, lockForever returns without taking the lock, because Pause already holds it.
func (n *Node) lockForever() {
	n.retired.Store(true)
	select {
	case n.lock <- struct{}{}:
	case <-*n.paused.Load():
	}
}

// Pause freezes the node, as SIGSTOP would: connections stay open, but clients get no replies. To resume the node,
// call the returned function exactly once.
func (n *Node) Pause() (resume func(), err error) {
	if !n.acquire() {
		return nil, ErrClosed
	}
	close(*n.paused.Load())
	return n.resumeNode, nil
}

// resumeNode undoes Pause. Replication then catches up, both from this node's master and to its replicas.
func (n *Node) resumeNode() {
	if n.ctx.Err() != nil {
		return // the node was closed while paused
	}
	n.updateReplicas()
	n.resetPaused()
	n.release()
	if master := n.master(); master != nil {
		_ = master.UpdateReplicas() // ignore the error: if the master is paused, it updates its replicas when it resumes
	}
}

func (n *Node) resetPaused() {
	frozen := make(chan struct{})
	n.paused.Store(&frozen)
}

// acquireUnlessPaused takes the node's lock. It returns false if the node is
// paused or closed. It also returns false if the channel giveUp is closed
// before the lock is free.
func (n *Node) acquireUnlessPaused(giveUp <-chan struct{}) bool {
	select {
	case n.lock <- struct{}{}:
	case <-*n.paused.Load():
		return false
	case <-n.closed:
		return false
	case <-giveUp:
		return false
	}
	return n.keepLock()
}
