package move

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// DeadTargets returns the replaced masters that do not answer, may have died while they imported slots, and could undo
// the move when they return. Such a node starts as a master that imports these slots, as its cluster-config-file says.
//
//   - If Valkey then hears that the source has given one of them away, it claims that slot with the highest epoch. With
//     this epoch it also wins back all its former slots, and the master that had replaced it drops its data.
//   - Without cluster-allow-replica-migration, Redis becomes a replica only if its successor has got no further slot.
//     Otherwise it stays a master, with outdated copies of the imported keys.
//
// The open slots at the other masters are the only trace of this danger. So they must be neither finished nor closed.
func DeadTargets(ctx context.Context, c *survey.Cluster) ([]*survey.Node, error) {
	return deadTargets(ctx, c, nil, nil)
}

// deadTargets is like DeadTargets. `importers` has the IDs of further masters that are known to have imported slots,
// and `leaving` those of the nodes that the plan removes.
func deadTargets(ctx context.Context, c *survey.Cluster, importers, leaving []string) (found []*survey.Node, err error) {
	var named []string // the targets that the sources name
	masters := c.Masters()
	for _, n := range masters {
		named = slices.AppendSeq(named, maps.Values(n.Migrating))
		if len(n.Importing) > 0 {
			importers = append(importers, n.ID)
		}
	}
	if importers = append(importers, named...); len(importers) == 0 || len(masters) == 0 {
		return nil, nil
	}
	for _, dead := range c.Nodes {
		if dead.Err == nil || !dead.IsMaster() || len(c.SlotsOf(dead)) > 0 || len(c.Replicas(dead)) > 0 {
			continue
		}
		var risky bool
		if masters[0].Info.ClaimsImportedSlots() {
			risky, err = wasInImportingShard(ctx, masters, dead, importers, named)
		} else if slices.Contains(importers, dead.ID) {
			risky, err = staysMaster(ctx, masters, leaving)
		}
		if err != nil {
			return nil, err
		}
		if risky {
			found = append(found, dead)
		}
	}
	return found, nil
}

// wasInImportingShard reports whether a master of Valkey was replaced in a shard that imports slots. The sources then
// name its successor, no longer itself. So a master that died before the move looks the same, and counts too.
// If the nodes do not tell their shards, every other failed master counts.
func wasInImportingShard(ctx context.Context, masters []*survey.Node, dead *survey.Node, importers, named []string) (bool, error) {
	shard, err := masters[0].ShardWith(ctx, dead.ID)
	if len(shard) == 0 {
		return !slices.Contains(named, dead.ID), err
	}
	replaced := slices.ContainsFunc(masters, func(n *survey.Node) bool { return slices.Contains(shard, n.ID) })
	return replaced && slices.ContainsFunc(importers, func(id string) bool { return slices.Contains(shard, id) }), nil
}

// staysMaster reports whether a node that is configured like the masters can stay a master when it loses all its slots.
// It does not ask a leaving master, because member.KeepRoles has changed the setting there.
func staysMaster(ctx context.Context, masters []*survey.Node, leaving []string) (bool, error) {
	n := masters[max(0, slices.IndexFunc(masters, func(n *survey.Node) bool { return !slices.Contains(leaving, n.ID) }))]
	setting, err := n.Setting(ctx, "cluster-allow-replica-migration")
	return setting == "no", err
}

// checkDeadTargets returns an error while a node from DeadTargets could return, unless the operator has given it up.
func (m *Mover) checkDeadTargets(ctx context.Context, c *survey.Cluster) error {
	found, err := deadTargets(ctx, c, m.history.targets(), m.Leaving)
	for _, n := range found {
		if len(m.GiveUp) == 0 && !slices.Contains(m.Leaving, n.ID) {
			return fmt.Errorf("%w: %v is down, and nothing proves that it died before its shard began to receive slots; if it died later, it could undo the move and later writes when it starts; to let the move go on, %s",
				ErrDataAtRisk, n, advice.StartTarget)
		}
	}
	return err
}
