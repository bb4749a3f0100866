package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// Gaps compares replicas with their masters, and returns those that are found to lack data within `patience`.
func Gaps(ctx context.Context, c *survey.Cluster, replicas []*survey.Node, patience time.Duration) []*survey.Gap {
	return findGaps(ctx, c, replicas, patience, (*survey.Node).FindGap)
}

// Differences is like Gaps, but includes the replicas that have more keys than their masters.
func Differences(ctx context.Context, c *survey.Cluster, replicas []*survey.Node, patience time.Duration) []*survey.Gap {
	return findGaps(ctx, c, replicas, patience, (*survey.Node).Compare)
}

type comparison func(replica *survey.Node, ctx context.Context, master *survey.Node, patience time.Duration) (*survey.Gap, error)

func findGaps(ctx context.Context, c *survey.Cluster, replicas []*survey.Node, patience time.Duration, compare comparison) []*survey.Gap {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	gaps := make([]*survey.Gap, len(replicas))
	_ = retry.Each(replicas, func(i int, n *survey.Node) error {
		master := c.ByID[n.MasterID]
		if !n.Up() || master == nil {
			return nil
		}
		gaps[i], _ = n.FindDrops(ctx, master)
		if gaps[i] == nil && master.Up() && n.Info.Synced() {
			gaps[i], _ = compare(n, ctx, master, patience)
		}
		return nil
	})
	return slices.DeleteFunc(gaps, func(g *survey.Gap) bool { return g == nil })
}

// GapError returns the refusal to rely on a replica that lacks data.
func GapError(g *survey.Gap) error {
	return retry.Finalf("%w: %v: %s", ErrDataAtRisk, g, g.Remedy())
}

// ErrSyncing means that a removal must wait, because the replicas that stay do not have the data yet.
var ErrSyncing = errors.New("no replica that stays is in sync")

// CheckSurvivors refuses to remove the last complete replica of a master while one that lacks data stays. The cluster
// would promote that one. If those that stay are only not in sync, the error wraps ErrSyncing, and is not final.
func CheckSurvivors(ctx context.Context, c *survey.Cluster, leaving []string, patience time.Duration) error {
	return retry.Each(c.Serving(), func(_ int, master *survey.Node) error {
		leaves := func(n *survey.Node) bool { return slices.Contains(leaving, n.ID) }
		replicas := c.Replicas(master)
		if leaves(master) || !slices.ContainsFunc(replicas, leaves) {
			return nil
		}
		var staying *survey.Gap
		for _, gap := range Gaps(ctx, c, replicas, patience) {
			replicas = slices.DeleteFunc(replicas, func(n *survey.Node) bool { return n.ID == gap.Replica.ID })
			if !leaves(gap.Replica) {
				staying = gap
			}
		}
		completeStays := slices.ContainsFunc(replicas, func(n *survey.Node) bool { return !leaves(n) && n.Info.Synced() })
		completeLeaves := slices.ContainsFunc(replicas, func(n *survey.Node) bool { return leaves(n) && n.Info.Synced() })
		unsynced := slices.DeleteFunc(replicas, leaves)
		switch {
		case completeStays || !completeLeaves:
			return nil
		case staying != nil:
			return fmt.Errorf("no complete replica would be left: %w", GapError(staying))
		case len(unsynced) > 0:
			return fmt.Errorf("%w with %v: wait until %v has its data, or %s",
				ErrSyncing, master, unsynced[0], advice.Keep(survey.Holders(unsynced[0]), "remove that replica too"))
		}
		return nil
	})
}

// forgetDrops resets the statistics of an empty master that is about to become a replica, if they count dropped commands.
// Its full sync makes up for these commands, but leaves the counter as it is.
func forgetDrops(ctx context.Context, n, master *survey.Node) error {
	gap, err := n.FindDrops(ctx, master)
	if gap == nil {
		return err
	}
	if err := n.Run(ctx, "CONFIG", "RESETSTAT"); !link.Unavailable(err) { // the shard needs its replica in any case
		return err
	}
	return nil
}

// MayHaveMore reports whether the replica n, which does not follow the node `other`, may have data that this node lacks.
func MayHaveMore(n, other *survey.Node) bool {
	switch stream := n.Info["master_replid"]; {
	case n.Info.Keys() > other.Info.Keys():
		return true
	case stream == other.Info["master_replid"]:
		return n.Info.Offset() > other.Info.Offset()
	case stream == other.Info["master_replid2"]:
		return n.Info.Offset() >= other.Info.Int("second_repl_offset")
	}
	// A node that starts from its append-only file has its keys, but a new replication stream.
	return other.Info["aof_enabled"] != "1" || n.Info.Keys() != other.Info.Keys()
}
