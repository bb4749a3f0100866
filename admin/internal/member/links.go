package member

import (
	"context"
	"fmt"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// MissingLinks returns, for each node in c.Up, the other nodes to or from which it has no link on the cluster bus. Each
// pair of nodes needs one link in each direction.
func MissingLinks(ctx context.Context, c *survey.Cluster) [][]*survey.Node {
	up := c.Up()
	missing := make([][]*survey.Node, len(up))
	_ = retry.Each(up, func(i int, n *survey.Node) error {
		links, err := n.Do(ctx, "CLUSTER", "LINKS") // if the node lacks CLUSTER LINKS, only outbound links are checked
		inbound := map[string]bool{}
		for _, l := range links.List {
			if l.Field("direction").Text == "from" {
				inbound[l.Field("node").Text] = true
			}
		}
		for _, other := range up {
			// A node lists an inbound link only after a message from a known sender, which can take seconds after a
			// join. So that link counts as missing only if the other node is calling in vain.
			here, there := n.View[other.ID], other.View[n.ID]
			unheard := err == nil && !inbound[other.ID] && (there == nil || !there.Connected || there.Pinged)
			if other != n && (here == nil || !here.Connected || unheard) {
				missing[i] = append(missing[i], other)
			}
		}
		return nil
	})
	return missing
}

// AwaitLinks waits until all nodes have their links to each other.
func AwaitLinks(ctx context.Context, s *survey.Surveyor) error {
	return s.Until(ctx, func(c *survey.Cluster) error {
		for i, missing := range MissingLinks(ctx, c) {
			if len(missing) > 0 {
				return fmt.Errorf("%v lacks a link to or from %v: open the bus ports in both directions", c.Up()[i], missing[0])
			}
		}
		return nil
	})
}
