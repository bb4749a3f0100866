// Package member adds nodes to a cluster, changes their roles, and removes them. Each function looks at the nodes first
// and does only what is missing, so it can run again after an interruption.
package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/slotmap"
)

// ErrNotEmpty means that a node or a cluster should be empty, but has keys, serves slots or knows other nodes.
var ErrNotEmpty = errors.New("not empty")

// Contact returns the state of the node at addr, which need not belong to a cluster. Later commands to n fail if a
// server with a different node ID has taken over the address.
func Contact(ctx context.Context, s *survey.Surveyor, addr string) (n *survey.Node, err error) {
	if _, _, err := net.SplitHostPort(addr); err != nil || strings.Contains(addr, "@") {
		return nil, errors.New("the address of a node must have the form host:port")
	}
	err = retry.Do(ctx, s.Patience, func() (err error) {
		if n, err = survey.Ask(ctx, s.Pool.Peer(addr, "")); err != nil && !link.Refused(err, "LOADING") {
			return retry.Finalf("%w", err)
		}
		return err
	})
	if err == nil {
		n.Peer = s.Pool.Peer(addr, n.ID)
	}
	return n, err
}

// CheckNew checks that n is safe to add to a cluster, so that CLUSTER MEET does not merge two clusters. The node must
// have no keys. It may serve only the given slots, and may know only the nodes in `allowed`.
func CheckNew(n *survey.Node, allowed []*survey.Node, slots []slotmap.Range) error {
	if keys := n.Info.Keys(); keys > 0 {
		return retry.Finalf("%v is %w: it has %d keys", n, ErrNotEmpty, keys)
	}
	for id := range n.View {
		if id != n.ID && !slices.ContainsFunc(allowed, func(other *survey.Node) bool { return other.ID == id }) {
			return retry.Finalf("%v is %w: it belongs to a cluster with node %.8s", n, ErrNotEmpty, id)
		}
	}
	if len(n.Slots) > 0 && !slices.Equal(n.Slots, slots) {
		return retry.Finalf("%v is %w: it serves %s", n, ErrNotEmpty, slotset.Describe(slotset.Expand(n.Slots)))
	}
	return nil
}

// WasRemoved reports whether n was removed from a cluster but still has its old ID. An interrupted Remove can leave a
// node in this state. The current epoch shows the difference: it is 0 for a node with a new ID.
func WasRemoved(c *survey.Cluster, n *survey.Node) bool {
	return c.ByID[n.ID] == nil && n.Alone() && n.Info.Int("cluster_current_epoch") > 0
}

// Renew gives an empty node a new ID, so that a removed node can join again at once. For a minute after CLUSTER
// FORGET, newer servers pass the forgotten ID on to each other, and drop any node that joins with this ID.
func Renew(ctx context.Context, s *survey.Surveyor, n *survey.Node) (*survey.Node, error) {
	if err := n.Run(ctx, "CLUSTER", "RESET", "HARD"); err != nil { // the server refuses the reset if it is a master with keys
		return nil, err
	}
	return Contact(ctx, s, n.Dialed())
}

// AskAgain returns the current state of nodes.
func AskAgain(ctx context.Context, nodes []*survey.Node) ([]*survey.Node, error) {
	now := make([]*survey.Node, len(nodes))
	return now, retry.Each(nodes, func(i int, n *survey.Node) (err error) {
		now[i], err = n.Again(ctx)
		return err
	})
}

// Introduce returns when all nodes know each other.
func Introduce(ctx context.Context, nodes []*survey.Node, patience time.Duration) error {
	var lastMeet time.Time
	return retry.Do(ctx, patience, func() error {
		now, err := AskAgain(ctx, nodes)
		if err != nil {
			return err
		}
		due := time.Since(lastMeet) > time.Second
		if due {
			lastMeet = time.Now()
		}
		for _, n := range now {
			for _, other := range now {
				if n.View[other.ID] != nil {
					continue
				}
				err = fmt.Errorf("%v does not know %v: check that it reaches the bus port %d", n, other, other.BusPort)
				if due {
					if err := meet(ctx, n, other); err != nil {
						return err
					}
				}
			}
		}
		return err
	})
}

// meet sends CLUSTER MEET to introduce n to `other`. The command needs an IP address, so meet may have to resolve the
// host name of `other`. A new node does not know its own IP address, unless it is configured to announce one.
func meet(ctx context.Context, n, other *survey.Node) error {
	host, _, _ := net.SplitHostPort(other.Addr)
	ip := cmp.Or(other.IP, host)
	if net.ParseIP(ip) == nil {
		found, err := net.DefaultResolver.LookupIP(ctx, "ip", ip)
		if err != nil {
			return err
		}
		ip = found[max(0, slices.IndexFunc(found, func(ip net.IP) bool { return ip.To4() != nil }))].String()
	}
	return n.Run(ctx, "CLUSTER", "MEET", ip, other.Port, other.BusPort)
}

// Assign gives a new master its config epoch and its slots. If each master gets a different epoch, the nodes have
// no epoch collisions to resolve.
func Assign(ctx context.Context, n *survey.Node, epoch int, slots []slotmap.Range) error {
	if n.Epoch == 0 && n.Info.Int("cluster_known_nodes") == 1 {
		if err := n.Run(ctx, "CLUSTER", "SET-CONFIG-EPOCH", epoch); err != nil {
			return err
		}
	}
	if len(n.Slots) > 0 || len(slots) == 0 {
		return nil
	}
	cmd := link.Cmd{"CLUSTER", "ADDSLOTS"}
	for _, slot := range slotset.Expand(slots) {
		cmd = append(cmd, slot)
	}
	return n.Run(ctx, cmd...)
}

// UntilKnown surveys the cluster and calls `step` until `step` succeeds. Use it to wait for a change to reach all
// nodes.
//
// To shorten the wait, it sends CLUSTER MEET, which forces a direct message between two nodes. Roles spread only
// through direct messages, not through gossip. In a large cluster, the next regular message could take minutes.
func UntilKnown(ctx context.Context, s *survey.Surveyor, step func(*survey.Cluster) error) error {
	last := time.Now()
	return s.Until(ctx, func(c *survey.Cluster) error {
		err := step(c)
		if err != nil && !retry.IsFinal(err) && time.Since(last) > 2*time.Second {
			_ = retry.Each(c.Up(), func(_ int, n *survey.Node) error { return announce(ctx, c, n) }) // errors can be ignored: the next attempt checks all nodes again
			last = time.Now()
		}
		return err
	})
}

// announce makes n send a cluster bus message to each node whose information about n is outdated.
func announce(ctx context.Context, c *survey.Cluster, n *survey.Node) (err error) {
	for _, other := range c.Up() {
		if e := other.View[n.ID]; err == nil && e != nil && (e.MasterID != n.MasterID || !slices.Equal(e.Slots, n.Slots)) {
			err = meet(ctx, n, other)
		}
	}
	return err
}

// AwaitReady waits until all nodes agree on roles and slots, and serve commands.
func AwaitReady(ctx context.Context, s *survey.Surveyor) error {
	return UntilKnown(ctx, s, func(c *survey.Cluster) error {
		return cmp.Or(c.Acquainted(), c.Covered(), c.Agreed(), c.StateOK())
	})
}
