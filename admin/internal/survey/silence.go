package survey

import (
	"errors"
	"slices"
	"syscall"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/internal/shared/errno"
)

// This file tells what the silence of nodes can mean.

// Running reports whether the node has shown that it runs, if only with an error.
func (n *Node) Running() bool { return n.Err == nil || link.Replied(n.Err) }

// MayHang reports whether n has given no sign of life or death. It may hang, be cut off, or have lost its host.
func (c *Cluster) MayHang(n *Node) bool {
	return !n.Running() && !errno.Is(n.Err, syscall.ECONNREFUSED) && !c.AddressTaken(n)
}

// AddressTaken reports whether another server has the address of n. A replica can sync with that server before the cluster
// bus has noticed it.
func (c *Cluster) AddressTaken(n *Node) bool {
	return c.Flagged(n, "noaddr") > 0 || errors.Is(n.Err, link.ErrOtherNode)
}

// A quorum says what this process sees of the masters with slots.
type quorum struct {
	lost   []*Node // the silent masters that the running nodes consider failed, if those are the majority
	cutOff bool    // they may still be working, behind a network partition
}

func (c *Cluster) findQuorum() quorum {
	voters, _ := c.voters()
	lost := c.Where(func(n *Node) bool { return n.IsMaster() && len(n.Slots) > 0 && !n.Running() && c.Failed(n) })
	if len(lost) <= voters/2 {
		return quorum{}
	}
	return quorum{lost: lost, cutOff: slices.ContainsFunc(lost, c.MayHang)}
}

// MayBeCutOff reports whether this process and the nodes that answer may be the minority of a cluster that works.
func (c *Cluster) MayBeCutOff() bool { return c.quorum().cutOff }
