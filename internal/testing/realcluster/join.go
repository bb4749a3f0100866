package realcluster

import (
	"context"
	"fmt"
	"strings"
)

const slots = 16384

// join creates a cluster from running nodes that do not know each other yet.
func (c *Cluster) join(ctx context.Context) (err error) {
	masters, replicas := c.nodes[:c.cfg.Masters], c.nodes[c.cfg.Masters:len(c.nodes)-c.cfg.EmptyMasters]
	// Each node gets a different config epoch. Otherwise the nodes would first have to resolve
	// the conflict between equal epochs.
	setEpoch := func(i int) []any { return []any{"CLUSTER", "SET-CONFIG-EPOCH", i + 1} }
	var coverage string
	for i, n := range masters {
		if coverage, err = c.becomeMaster(ctx, n, setEpoch(i), c.addSlotsCommand(slotShare(i, len(masters)))); err != nil {
			return err
		}
	}
	for i, n := range replicas {
		if _, err := c.call(ctx, n, setEpoch(len(masters)+i)...); err != nil {
			return err
		}
	}
	for i, n := range c.nodes {
		// Introduce every pair of nodes. One CLUSTER MEET per node would be enough, but the nodes would then need
		// longer to find each other.
		if err := c.meet(ctx, n, c.nodes[i+1:]); err != nil {
			return err
		}
	}
	if err := c.awaitLinks(ctx); err != nil {
		return err
	}
	if err := c.announce(ctx, masters); err != nil {
		return err
	}
	for _, n := range masters {
		if err := c.awaitSlots(ctx, n); err != nil {
			return err
		}
		if _, err := c.call(ctx, n, "CONFIG", "SET", fullCoverage, coverage); err != nil {
			return err
		}
	}
	return c.attach(ctx, replicas, masters)
}

// slotShare divides the slots among n masters and returns the range for master i. It rounds as redis-cli does.
func slotShare(i, n int) (first, last int) {
	bound := func(i int) int { return (2*i*slots + n) / (2 * n) }
	return bound(i), bound(i+1) - 1
}

// addSlotsCommand returns the command that makes a node claim a range of slots.
func (c *Cluster) addSlotsCommand(first, last int) []any {
	if c.version.Major >= 7 {
		return []any{"CLUSTER", "ADDSLOTSRANGE", first, last}
	}
	cmd := []any{"CLUSTER", "ADDSLOTS"}
	for s := first; s <= last; s++ {
		cmd = append(cmd, s)
	}
	return cmd
}

// meet introduces n to the other nodes.
func (c *Cluster) meet(ctx context.Context, n *node, others []*node) error {
	for _, other := range others {
		if other == n {
			continue
		}
		if _, err := c.call(ctx, n, "CLUSTER", "MEET", other.host, other.port); err != nil {
			return err
		}
	}
	return nil
}

// announce makes each given node send its role, slots and replication offset to all other nodes. It uses a second MEET
// message, which delivers these facts at once. This is needed because a node ignores these facts during the first
// handshake, and the next regular ping may be seconds away.
func (c *Cluster) announce(ctx context.Context, nodes []*node) error {
	for _, n := range nodes {
		if err := c.meet(ctx, n, c.nodes); err != nil {
			return err
		}
	}
	return c.awaitLinks(ctx)
}

// awaitLinks waits until each node has finished its handshakes and has a link to every other node.
func (c *Cluster) awaitLinks(ctx context.Context) error {
	for _, n := range c.nodes {
		err := poll(ctx, func(ctx context.Context) (done bool, why error) {
			why = c.whyNotLinked(ctx, n)
			return why == nil, why
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) whyNotLinked(ctx context.Context, n *node) error {
	reply, err := c.call(ctx, n, "CLUSTER", "NODES")
	if err != nil {
		return err
	}
	list := fmt.Sprint(reply)
	if strings.Count(list, "\n") != len(c.nodes) || strings.Contains(list, "handshake") || strings.Contains(list, "disconnected") {
		return fmt.Errorf("%s is not linked to all nodes:\n%s", n.addr, list)
	}
	return nil
}

// awaitSlots waits until n knows the slots of all masters.
func (c *Cluster) awaitSlots(ctx context.Context, n *node) error {
	return poll(ctx, func(ctx context.Context) (done bool, why error) {
		v, err := c.view(ctx, n)
		if err == nil && len(v) != c.cfg.Masters {
			err = fmt.Errorf("%s knows the slots of only %d masters", n.addr, len(v))
		}
		return err == nil, err
	})
}

// attach assigns the replicas to the masters in round-robin order. Then it tells all nodes about the new roles.
func (c *Cluster) attach(ctx context.Context, replicas, masters []*node) error {
	for i, n := range replicas {
		id, err := c.id(ctx, masters[i%len(masters)])
		if err != nil {
			return err
		}
		if _, err := c.call(ctx, n, "CLUSTER", "REPLICATE", id); err != nil {
			return err
		}
	}
	for i, n := range replicas {
		if err := c.raiseOffset(ctx, n, masters[i%len(masters)]); err != nil {
			return err
		}
	}
	return c.announce(ctx, replicas)
}

// raiseOffset raises the replication offset of a replica above 0, because CLUSTER SLOTS does not list a replica with
// offset 0. To raise the offset, it sends FLUSHDB to the empty master. That command is replicated but changes nothing.
func (c *Cluster) raiseOffset(ctx context.Context, replica, master *node) error {
	return poll(ctx, func(ctx context.Context) (done bool, why error) {
		if _, err := c.call(ctx, master, "FLUSHDB"); err != nil {
			return false, err
		}
		info, err := c.info(ctx, replica, "replication")
		if err == nil && (info["master_link_status"] != "up" || info["slave_repl_offset"] == "0") {
			err = fmt.Errorf("replica %s has received nothing from its master %s", replica.addr, master.addr)
		}
		return err == nil, err
	})
}

func (c *Cluster) id(ctx context.Context, n *node) (string, error) {
	reply, err := c.call(ctx, n, "CLUSTER", "MYID")
	if err != nil {
		return "", err
	}
	id, ok := reply.(string)
	if !ok {
		return "", fmt.Errorf("CLUSTER MYID to %s: unexpected reply %T", n.addr, reply)
	}
	return id, nil
}

// attachStandaloneReplicas makes all other nodes replicas of the first, without cluster mode.
func (c *Cluster) attachStandaloneReplicas(ctx context.Context) error {
	if len(c.nodes) == 1 {
		return nil
	}
	master := c.nodes[0]
	for _, n := range c.nodes[1:] {
		if _, err := c.call(ctx, n, "REPLICAOF", master.host, master.port); err != nil {
			return err
		}
	}
	return c.awaitReplicas(ctx, master)
}
