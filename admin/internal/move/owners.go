package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/slotmap"
)

// confirmAfter is how long to wait before checking again that a slot has no owner. One check is not enough, because a
// survey of the nodes can miss the owner during a failover. The new master may answer before its promotion, and the
// old master after its demotion. Then both say that they are replicas.
const confirmAfter = 500 * time.Millisecond

// Adoptions chooses a new master for each slot that has no reachable owner. In the returned transfers, From is nil.
//
// It returns ErrDataAtRisk if keys could be lost, for example because they may be on an unreachable master. For the
// slots in giveUp, it accepts the loss of keys on failed nodes.
func Adoptions(ctx context.Context, c *survey.Cluster, giveUp []slotmap.Range) ([]Transfer, error) {
	return chooseOwners(ctx, c, giveUp, nil)
}

// chooseOwners is like Adoptions. A slot goes to its shard in `planned`, unless another master has keys of it.
func chooseOwners(ctx context.Context, c *survey.Cluster, giveUp []slotmap.Range, planned map[uint16]survey.Shard) (adoptions []Transfer, err error) {
	slots := ownerless(c)
	if len(slots) == 0 {
		return nil, nil
	}
	if err := checkAdoption(c, slots, giveUp); err != nil {
		return nil, err
	}
	holders, err := straysOfMasters(ctx, c, slots)
	if err != nil {
		return nil, err
	}
	masters := c.Masters()
	for i, slot := range slots {
		to := cmp.Or(holders[slot]...)
		switch {
		case to != nil:
		case planned[slot] == nil:
			to = cmp.Or(formerOwner(c, slot), masters[i*len(masters)/len(slots)])
		default:
			if to, err = c.MasterOf(planned[slot]); err != nil {
				return nil, err
			}
		}
		adoptions = addSlot(adoptions, nil, to, slot)
	}
	return adoptions, nil
}

// ownerless returns the slots that have no reachable owner.
func ownerless(c *survey.Cluster) []uint16 {
	return slotset.Where(func(slot uint16) bool { return !c.Owner[slot].Up() })
}

func checkAdoption(c *survey.Cluster, slots []uint16, giveUp []slotmap.Range) error {
	if c.Unidentified != nil && len(c.Up()) < len(c.Nodes) {
		return fmt.Errorf("%w: a server in Options.Addrs may have the keys of %s, but does not tell its ID: %w", ErrDataAtRisk, slotset.Describe(slots), c.Unidentified)
	}
	for _, n := range c.Up() {
		master := c.ByID[n.MasterID]
		if !n.IsMaster() && (!master.Up() || !master.IsMaster()) && n.Info.Keys() > 0 {
			return fmt.Errorf("%w: replica %v has the keys of a master that is gone, and has not taken over: %s",
				ErrDataAtRisk, n, member.AdviseTakeover(c, n))
		}
	}
	silent := c.Where(func(n *survey.Node) bool { return n.Err != nil && (n.IsMaster() || !c.ByID[n.MasterID].Up()) })
	for _, n := range silent {
		if !c.Failed(n) {
			return fmt.Errorf("%w: the cluster does not consider %v failed: %w", ErrDataAtRisk, n, n.Err)
		}
	}
	kept := slices.DeleteFunc(slices.Clone(slots), func(slot uint16) bool { return slotset.Contains(giveUp, slot) })
	if len(silent) > 0 && len(kept) > 0 {
		return fmt.Errorf("%w: the keys of %s may be on %v, which do not answer: %s", ErrDataAtRisk, slotset.Describe(kept), silent, advice.StartOrGiveUp)
	}
	if len(c.Masters()) == 0 {
		return errors.New("no master answers")
	}
	return nil
}

// formerOwner returns a reachable master that at least one node lists as the owner of the slot. It returns nil if
// there is no such master, or if c.Owner already has an owner for the slot.
func formerOwner(c *survey.Cluster, slot uint16) *survey.Node {
	if c.Owner[slot] != nil {
		return nil
	}
	for _, n := range c.Nodes {
		for id, e := range n.View {
			if named := c.ByID[id]; slotset.Contains(e.Slots, slot) && named.Up() && named.IsMaster() {
				return named
			}
		}
	}
	return nil
}

// Settle gives each slot in `planned` that has no reachable owner to its shard. It also makes all nodes agree on the
// owners of all slots.
func Settle(ctx context.Context, s *survey.Surveyor, planned map[uint16]survey.Shard, giveUp []slotmap.Range) error {
	var seen string
	var since time.Time
	var adopted bool
	fewest := len(planned)
	return member.UntilKnown(ctx, s, func(c *survey.Cluster) error {
		problem := cmp.Or(c.Covered(), c.Agreed())
		if left := len(ownerless(c)); problem != nil && left < fewest { // thousands of slots can take longer than the patience
			fewest, problem = left, fmt.Errorf("%w: %w", problem, retry.ErrProgress)
		}
		if now := claims(c); now != seen || len(c.Where((*survey.Node).Busy)) > 0 {
			seen, since = now, time.Now()
		}
		if problem == nil || time.Since(since) < confirmAfter {
			return problem
		}
		seen = ""
		adoptions, err := chooseOwners(ctx, c, giveUp, planned)
		if err != nil {
			return err
		}
		if c.Agreed() != nil {
			if acted, err := convince(ctx, c); acted || err != nil {
				return cmp.Or(err, problem)
			}
		}
		if len(adoptions) == 0 {
			return problem
		}
		if err := adopt(ctx, c, adoptions, planned); err != nil {
			return err
		}
		if !adopted { // the next survey shows the result, however long this attempt has taken
			adopted = true
			return retry.ErrProgress
		}
		return problem
	})
}

// claims returns a fingerprint of the cluster that changes whenever a node's role, config epoch or slots change.
func claims(c *survey.Cluster) string {
	var text strings.Builder
	for _, n := range c.Up() {
		fmt.Fprintln(&text, n.ID, n.MasterID, n.Epoch, n.Slots)
	}
	return text.String()
}

func adopt(ctx context.Context, c *survey.Cluster, adoptions []Transfer, planned map[uint16]survey.Shard) error {
	for _, t := range adoptions {
		for _, slot := range t.Slots {
			if planned[slot] == nil {
				return fmt.Errorf("slot %d has lost its owner since the plan was made: plan Fix again", slot)
			}
		}
		// Raise the new owner's config epoch. If it were lower than the former owner's, the new owner would lose
		// the slots again and delete their keys.
		if err := raiseEpoch(ctx, c, t.To); err != nil {
			return err
		}
		if err := setSlots(ctx, t.To, t.Slots, "NODE", t.To.ID); err != nil {
			return err
		}
		if slices.ContainsFunc(t.Slots, func(slot uint16) bool { return c.Owner[slot] == nil }) {
			break // wait for the next survey before assigning more: the next t.To may be a former owner of these slots, and could get them back when its epoch is raised
		}
	}
	return nil
}

// convince corrects the nodes that list the wrong owner for a slot. A master is told the true owner directly, with
// CLUSTER SETSLOT NODE.
//
// Replicas learn owners only from the cluster bus, where the higher config epoch wins. To correct a replica, convince
// gives the true owner a higher epoch than the wrong owner.
func convince(ctx context.Context, c *survey.Cluster) (acted bool, err error) {
	for _, n := range c.Masters() {
		told, err := inform(ctx, c, n, c.Disputed(n))
		acted = acted || told
		if err != nil {
			return acted, err
		}
	}
	for _, n := range c.Up() {
		named := c.NamedBy(n)
		for _, slot := range c.Disputed(n) {
			owner, wrong := c.Owner[slot], named[slot]
			if !acted && owner.Up() && wrong != nil && wrong.Epoch > owner.Epoch {
				return true, raiseEpoch(ctx, c, owner)
			}
		}
	}
	return acted, nil
}

// inform tells n who owns the given slots, with CLUSTER SETSLOT NODE. It skips the slots that n itself claims.
func inform(ctx context.Context, c *survey.Cluster, n *survey.Node, slots []uint16) (told bool, err error) {
	var cmds []link.Cmd
	for _, slot := range slots {
		if owner := c.Owner[slot]; owner.Up() && !slotset.Contains(n.Slots, slot) {
			cmds = append(cmds, link.Cmd{"CLUSTER", "SETSLOT", slot, "NODE", owner.ID})
		}
	}
	_, err = n.All(ctx, cmds...)
	return len(cmds) > 0, err
}

// informImporters tells each master that imports a slot who owns that slot now. An importing node ignores gossip
// about the slot, so it would otherwise miss a failover of the source.
func informImporters(ctx context.Context, c *survey.Cluster) error {
	for _, n := range c.Masters() {
		slots := slices.DeleteFunc(c.Disputed(n), func(slot uint16) bool { return n.Importing[slot] == "" })
		if _, err := inform(ctx, c, n, slots); err != nil {
			return err
		}
	}
	return nil
}

// raiseEpoch gives n the highest config epoch in the cluster.
//
// If any node wrongly lists n as the owner of a slot, raiseEpoch changes nothing and returns an error. With the higher
// epoch, n could win that slot, and the true owner would then delete its keys in the slot.
func raiseEpoch(ctx context.Context, c *survey.Cluster, n *survey.Node) error {
	for _, other := range c.Up() {
		if e := other.View[n.ID]; e != nil {
			for _, slot := range slotset.Expand(e.Slots) {
				if owner := c.Owner[slot]; owner != nil && owner != n {
					return fmt.Errorf("%v names %v as the owner of slot %d, but %v serves it", other, n, slot, owner)
				}
			}
		}
		if uint64(n.Info.Int("cluster_current_epoch")) < other.Epoch {
			return fmt.Errorf("%v does not know the epoch of %v", n, other)
		}
	}
	if err := c.DistinctEpochs(); err != nil {
		return err
	}
	return n.Run(ctx, "CLUSTER", "BUMPEPOCH")
}
