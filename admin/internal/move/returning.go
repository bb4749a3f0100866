package move

import (
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// RestartAdvice says how a node from DeadTargets can return safely, or leave for good.
const RestartAdvice = "delete the entries in square brackets from its cluster-config-file (nodes.conf) and start it, or remove it with RemoveNode"

// DeadTargets returns the replaced masters that do not answer, and that may have died while they imported slots.
//
// Such a node starts as a master that imports these slots, because its cluster-config-file says so. If it runs Valkey
// and hears that the source has given one of them away, it claims that slot with the highest epoch. With this epoch it
// also wins back all its former slots, and the master that had replaced it drops its data.
//
// The open slots at the other masters are the only trace of this danger. So they must be neither finished nor closed.
func DeadTargets(ctx context.Context, c *survey.Cluster) ([]*survey.Node, error) {
	return deadTargets(ctx, c, nil)
}

// deadTargets is like DeadTargets. `targets` has the IDs of further masters that are known to have imported slots.
func deadTargets(ctx context.Context, c *survey.Cluster, targets []string) (found []*survey.Node, err error) {
	masters := c.Masters()
	for _, n := range masters {
		for _, to := range n.Migrating {
			targets = append(targets, to)
		}
		if len(n.Importing) > 0 {
			targets = append(targets, n.ID)
		}
	}
	i := slices.IndexFunc(masters, func(n *survey.Node) bool { return n.Info.ClaimsImportedSlots() })
	if i < 0 || len(targets) == 0 {
		return nil, nil
	}
	for _, dead := range c.Where(func(n *survey.Node) bool { return n.Err != nil && n.IsMaster() && len(c.SlotsOf(n)) == 0 }) {
		shard, err := masters[i].ShardWith(ctx, dead.ID)
		if err != nil {
			return nil, err
		}
		replaced := slices.ContainsFunc(masters, func(n *survey.Node) bool { return slices.Contains(shard, n.ID) })
		imported := slices.ContainsFunc(targets, func(id string) bool { return slices.Contains(shard, id) })
		if len(shard) == 0 || replaced && imported {
			found = append(found, dead)
		}
	}
	return found, nil
}

// checkDeadTargets returns an error while a node from DeadTargets could return, unless the operator has given it up.
func (m *Mover) checkDeadTargets(ctx context.Context, c *survey.Cluster) error {
	found, err := deadTargets(ctx, c, m.history.targets())
	for _, n := range found {
		if len(m.GiveUp) == 0 && !slices.Contains(m.Leaving, n.ID) {
			return fmt.Errorf("%w: %v may have died while it received slots, and could take back all its former slots when it starts; to let the move go on, %s",
				ErrDataAtRisk, n, RestartAdvice)
		}
	}
	return err
}
