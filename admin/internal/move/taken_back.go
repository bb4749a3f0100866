package move

import (
	"errors"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// handOver records that the master is about to become the owner of the slots. It must come before the command, whose
// answer can get lost.
func (a *audit) handOver(master *survey.Node, slots []uint16) {
	for _, d := range a.to(master) {
		for _, slot := range slots {
			if slices.Contains(d.slots, slot) {
				d.handedTo[slot] = processOf(master)
			}
		}
	}
}

// takenBack names the slots that a target has owned and lost again, and takes them out of the audit. A replica of the
// source that is elected before it hears of a handover claims these slots with a higher epoch. The target then deletes
// their keys.
//
// A slot that was empty when it was counted is a loss too, because clients may have written to it at the target.
func (a *audit) takenBack(c *survey.Cluster) (err error) {
	for _, target := range c.Up() {
		var slots []uint16
		var keys int64
		for _, d := range a.to(target) {
			for i, slot := range d.slots {
				if d.lacks(c, target, slot) && d.wasHandedTo(target, slot) {
					slots, keys = append(slots, slot), keys+d.keys[i]
				}
			}
			d.drop(slots)
		}
		if len(slots) > 0 {
			err = errors.Join(err, retry.Finalf("%w: %v received %s, but a failover of the source has taken them back, so it has deleted their %d keys and all later writes: %s",
				ErrDataAtRisk, target, nameAll(slots), keys, advice.TakenBack(survey.Holders(c.Replicas(target)...))))
		}
	}
	return err
}

// lacks reports whether the slot is outside the shard of the target, and is not on its way there.
func (d *delivery) lacks(c *survey.Cluster, target *survey.Node, slot uint16) bool {
	if owner := c.Owner[slot]; owner != nil && slices.Contains(d.shard, owner.ID) {
		return false
	}
	if target.IsMaster() {
		return !slotset.Contains(target.Slots, slot) && target.Importing[slot] == ""
	}
	// A master that loses its only slots follows their new owner. After a failover of its own, its successor has the keys.
	_, err := c.MasterOf(d.shard)
	return err != nil && !slices.Contains(d.shard, target.MasterID)
}

// wasHandedTo reports whether the process n has owned the slot, or was told to.
func (d *delivery) wasHandedTo(n *survey.Node, slot uint16) bool {
	delivered := func(job survey.Job) bool {
		earlier := slices.ContainsFunc(d.to.Jobs, func(old survey.Job) bool { return old.ID == job.ID && old.Completed })
		return job.Completed && !earlier && job.To == n.ID && slotset.Contains(job.Slots, slot)
	}
	if processOf(n) == processOf(d.to) && (d.arrived || slices.ContainsFunc(n.Jobs, delivered)) {
		return true
	}
	return d.handedTo[slot] == processOf(n)
}
