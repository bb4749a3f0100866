package clustertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// Promote makes the replica at addr the master of its shard, as CLUSTER FAILOVER does. When Promote returns, all
// reachable nodes know the new master.
//
// If the old master is reachable, no write is lost. The replica first receives all writes, and then the two nodes
// swap roles.
//
// If the old master is unreachable, the replica takes over with the data that it has. Writes that it has not
// received are lost. The old master becomes a replica when it is reachable again. With [Config.Elect], this
// works even if too few masters are running for an election.
//
// With [Config.Sentinels], the Sentinels announce the new master, and the servers close the connections of their clients.
func (c *Cluster) Promote(ctx context.Context, addr string) error {
	m, done, err := c.lockTopologyFor(ctx, addr)
	if err != nil {
		return err
	}
	defer done()
	if m.isSentinel() {
		return fmt.Errorf("clustertest: promote %s: it is a Sentinel", addr)
	}
	node, err := m.running()
	if err != nil {
		return err
	}
	masterID, master, err := node.Replicates()
	if err != nil {
		return fmt.Errorf("clustertest: promote %s: %w", addr, err)
	}
	if masterID == "" {
		return fmt.Errorf("clustertest: promote %s: it is a master", addr)
	}
	if c.cfg.Elect {
		return c.promoteOverBus(ctx, m, node)
	}
	if master == nil || master.FailOverTo(node) != nil {
		if err := node.TakeOver(); err != nil {
			return fmt.Errorf("clustertest: promote %s: %w", addr, err)
		}
	}
	c.notePromotion(m)
	c.gossip()
	c.events.add("%s was promoted", addr)
	return nil
}

// ReplaceMaster kills the master at addr, promotes one of its replicas, and returns the address of that replica. Writes that
// the replica has not received are lost. To test the time between the two steps, call [Cluster.Kill] and [Cluster.Promote].
//
// It returns an error and kills nothing unless addr is a master, and both it and one of its replicas are up and not paused.
func (c *Cluster) ReplaceMaster(ctx context.Context, addr string) (newMaster string, err error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	newMaster, err = c.replicaToPromote(addr)
	if err != nil {
		return "", fmt.Errorf("clustertest: replace master %s: %w", addr, err)
	}
	if err := c.Kill(addr); err != nil {
		return "", err
	}
	if err := c.Promote(ctx, newMaster); err != nil {
		return "", err
	}
	return newMaster, nil
}

// replicaToPromote returns the first replica that can take over from the master at addr.
func (c *Cluster) replicaToPromote(addr string) (string, error) {
	master, err := c.member(addr)
	if err != nil || !slices.Contains(c.Addrs(), addr) {
		return "", fmt.Errorf("the address must be one of %v", c.Addrs())
	}
	switch replica, err := master.runsAsReplica(); {
	case err != nil:
		return "", err
	case replica:
		return "", errors.New("it is a replica")
	}
	replicas := c.Replicas(addr)
	for _, m := range c.founders() {
		if !slices.Contains(replicas, m.addr) {
			continue
		}
		if replica, err := m.runsAsReplica(); err == nil && replica {
			return m.addr, nil
		}
	}
	return "", errors.New("it has no replica that is up and not paused: see Config.Replicas")
}

// runsAsReplica returns an error if m is down or paused.
func (m *member) runsAsReplica() (bool, error) {
	node, err := m.running()
	if err != nil {
		return false, err
	}
	masterID, _, err := node.Replicates()
	return masterID != "", err
}

// promoteOverBus implements Promote when Config.Elect is set. Even with that option, the replica becomes master
// without an election. So Promote works even if most masters are down, and a second Promote can follow immediately.
func (c *Cluster) promoteOverBus(ctx context.Context, m *member, node *refnode.Node) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	var gone error
	err := c.poll(ctx, m.addr+" is a master", func() error {
		var promoted, linked, reachable bool
		gone = node.Inspect(ctx, func(v *view.View, hasLink bool) {
			master, known := v.Node(v.Myself().MasterID)
			promoted, linked, reachable = v.Myself().IsMaster(), hasLink, known && c.canHandOver(master, m, hasLink)
		})
		mode := view.Handover
		switch {
		case gone != nil || promoted:
			return nil
		case !reachable:
			mode = view.Takeover
		case !linked:
			return errors.New("it has no link to its master")
		}
		return cmp.Or(node.Failover(ctx, mode), errors.New("it has not received all writes of its master"))
	})
	if err != nil {
		return err
	}
	if gone != nil {
		return fmt.Errorf("clustertest: promote %s: %w", m.addr, gone)
	}
	c.events.add("%s was promoted", m.addr)
	return c.spread(ctx, m, func(_ *view.View, n *view.Node) bool { return n.IsMaster() })
}

// canHandOver reports whether the master can still send its latest writes to the replica.
//
// If the master is a server outside this Cluster, canHandOver cannot inspect it directly. It then relies on what the
// replica knows about the master.
func (c *Cluster) canHandOver(master *view.Node, replica *member, linked bool) bool {
	m, foreign := c.member(addrOf(master))
	if foreign != nil {
		return linked && master.Connected && !master.Fail && !master.PFail
	}
	_, down := m.running()
	return down == nil && !m.isPaused() && master.IsMaster() && c.canHear(replica, m)
}
