package clustertest

import (
	"errors"

	"github.com/slotmesh/slotmesh/internal/refnode"
)

// gossip replaces the cluster bus when Config.Elect is not set. It sends each node's role, slots and config epoch to
// the other nodes. Then it connects the replicas to their masters. With Config.Elect, the nodes have a real bus, and
// gossip does nothing.
//
// A node is skipped if it is down, paused, or isolated by Cut or Lag. A later call of gossip brings that node up to
// date.
//
// gossip must run after each change to the cluster. The methods of Cluster call it directly. If a node makes the
// change, for example for CLUSTER SETSLOT, the node calls gossipLater.
func (c *Cluster) gossip() {
	if c.cfg.Elect {
		return
	}
	c.gossipLock <- struct{}{}
	defer func() { <-c.gossipLock }()
	c.mu.Lock()
	c.gossipDue = false
	c.mu.Unlock()
	running, attached := c.announceAll(), false
	for _, m := range c.members {
		attached = c.followMaster(m, running) || attached
	}
	if attached {
		c.announceAll() // announce again: CLUSTER SLOTS lists a replica only once it is attached to its master
	}
	c.informSentinels()
}

// updateSavedView updates the saved cluster view of the stopped node m, which m loads when it restarts. The update
// matters if m was a master and its replica has taken over. With the old view, m would briefly serve its former slots
// after the restart.
func (c *Cluster) updateSavedView(m *member) {
	for _, from := range c.founders() {
		if a, err := from.announcement(); err == nil && c.canHear(m, from) {
			a.ApplyTo(m.savedView)
		}
	}
}

// gossipLater runs the method `gossip` in the background. The node that calls gossipLater holds its own lock, and
// `gossip` needs that lock too. So calling `gossip` directly would deadlock.
func (c *Cluster) gossipLater() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && !c.gossipDue {
		c.gossipDue = true
		c.background.Go(c.gossip)
	}
}

// announceAll tells all nodes the role, slots and config epoch of every other node. It returns the nodes that are up
// and not paused, by node ID.
func (c *Cluster) announceAll() (running map[string]*member) {
	running = map[string]*member{}
	for _, from := range c.founders() {
		a, err := from.announcement()
		if err != nil {
			continue
		}
		running[a.Node.ID] = from
		for _, to := range c.founders() {
			if node, err := to.running(); err == nil && c.canHear(to, from) {
				_ = node.Receive(a) // fails only if the node is paused; Resume sends the announcements again
			}
		}
	}
	return running
}

// canHear reports whether cluster state announcements sent by node `from` reach node `to`.
func (c *Cluster) canHear(to, from *member) bool {
	return to != from && !to.busLink.IsShut() && !from.busLink.IsShut() && !c.link(to, from).IsShut()
}

// followMaster connects the replica m to its master, according to m's own view of the cluster. It returns true if it
// made a new connection.
func (c *Cluster) followMaster(m *member, running map[string]*member) (attached bool) {
	node, err := m.running()
	if err != nil {
		return false
	}
	masterID, current, err := node.Replicates()
	at := running[masterID]
	if err != nil || at == nil || at == m || c.link(m, at).IsShut() {
		return false
	}
	master, err := at.running()
	switch {
	case err != nil:
		return false
	case current == master:
		_ = master.UpdateReplicas() // fails only if the master is paused; the update is repeated after Resume
		return false
	}
	return c.attachReplica(m, node, at, master)
}

func (c *Cluster) attachReplica(m *member, node *refnode.Node, at *member, master *refnode.Node) (attached bool) {
	err := master.Attach(node, c.link(m, at))
	switch {
	case errors.Is(err, refnode.ErrUnavailable), errors.Is(err, refnode.ErrNotReplica):
		return false
	case err != nil:
		c.events.add("%s replicates %s, but lacks some keys: %v", m.addr, at.addr, err)
	default:
		c.events.add("%s replicates %s", m.addr, at.addr)
	}
	return true
}
