package clustertest

import (
	"errors"

	"github.com/slotmesh/slotmesh/internal/refnode"
)

// gossip does the work of the cluster bus in a cluster that has none. It sends each node's role, slots and config
// epoch to the other nodes. Then it attaches replicas to their masters. With Config.Elect there is a real bus, so
// gossip does nothing.
//
// It skips nodes that are down or paused, or that Cut or Lag has isolated. A later call brings them up to date.
//
// gossip runs after each change to the cluster. Methods of Cluster call it directly. Nodes use gossipLater, for
// example after CLUSTER SETSLOT.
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
		c.announceAll() // announce again, because CLUSTER SLOTS lists a replica only after it was attached
	}
}

// updateSavedView brings the saved cluster state of the stopped node m up to date. The node may have been replaced as
// master while it was down. With the old state, it would briefly serve its former slots after a restart.
func (c *Cluster) updateSavedView(m *member) {
	for _, from := range c.members {
		if a, err := from.announcement(); err == nil && c.canHear(m, from) {
			a.ApplyTo(m.savedView)
		}
	}
}

// gossipLater calls gossip in the background. It must not wait for gossip, because it is
// called by a node that holds its own lock.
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
				_ = node.Receive(a) // fails only if the node is paused; it then receives the announcement after Resume
			}
		}
	}
	return running
}

// canHear reports whether cluster state announcements sent by node `from` reach node `to`.
func (c *Cluster) canHear(to, from *member) bool {
	return to != from && !to.busLink.IsShut() && !from.busLink.IsShut() && !c.link(to, from).IsShut()
}

// followMaster connects the replica m to the node that m regards as its master. It returns true if it made a new
// connection.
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
		_ = master.UpdateReplicas() // fails only if the master is paused; it then updates its replicas after Resume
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
