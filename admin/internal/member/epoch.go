package member

import (
	"context"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// AvoidCollision lets a joining node keep config epoch 0, by giving a new one to an empty Valkey master that has it too.
// Otherwise one of the two would take the highest epoch by itself.
//
// A node that becomes a replica must not have had a higher epoch than its master. Since valkey-io/valkey#2811, a node
// that receives its last message as a master after its first one as a replica would ignore it from then on.
//
// A master with slots is left alone: with a new epoch it could win back slots that it is just losing.
func AvoidCollision(ctx context.Context, c *survey.Cluster, joining *survey.Node) error {
	for _, n := range c.Masters() {
		if n.Epoch == 0 && len(n.Slots) == 0 && n.ID != joining.ID && n.Info.IsValkey() {
			if err := n.Run(ctx, "CLUSTER", "BUMPEPOCH"); err != nil && !link.Unavailable(err) {
				return err
			}
		}
	}
	return nil
}
