package realcluster

import (
	"context"
	"fmt"
	"strings"
)

const slots = 16384

// join creates a cluster from running nodes that do not know each other yet.
func (c *Cluster) join(ctx context.Context) error {
	for i, n := range c.nodes {
		// Each node gets a different config epoch. Otherwise the nodes would first have to resolve
		// the conflict between equal epochs.
		if _, err := c.call(ctx, n, "CLUSTER", "SET-CONFIG-EPOCH", i+1); err != nil {
			return err
		}
	}
	masters := c.nodes[:c.cfg.Masters]
	for i, n := range masters {
		if _, err := c.call(ctx, n, c.addSlotsCommand(slotShare(i, len(masters)))...); err != nil {
			return err
		}
	}
	if err := c.meet(ctx); err != nil {
		return err
	}
	for i, n := range c.nodes[c.cfg.Masters:] {
		if err := c.replicate(ctx, n, masters[i%len(masters)]); err != nil {
			return err
		}
	}
	return nil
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

// meet introduces every node to every other. One CLUSTER MEET per node would be enough, but
// then it would take longer until all nodes know each other.
func (c *Cluster) meet(ctx context.Context) error {
	for i, n := range c.nodes {
		for _, other := range c.nodes[i+1:] {
			if _, err := c.call(ctx, n, "CLUSTER", "MEET", other.host, other.port); err != nil {
				return err
			}
		}
	}
	return nil
}

// replicate waits until n knows the given master, and then makes n a replica of that master.
func (c *Cluster) replicate(ctx context.Context, n, master *node) error {
	id, err := c.id(ctx, master)
	if err != nil {
		return err
	}
	return poll(ctx, func(ctx context.Context) (done bool, why error) {
		_, err := c.call(ctx, n, "CLUSTER", "REPLICATE", id)
		unknown := err != nil && strings.Contains(err.Error(), "Unknown node")
		return !unknown, err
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
