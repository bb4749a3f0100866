package move

import (
	"context"
	"fmt"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// keepReplicas prepares a target without slots, whose replicas may otherwise leave it when it gets the first one.
//
// The replicas of Valkey run SETSLOT NODE before their master, which raises its epoch only then. If one of them hears
// the source's claim in between, it concludes that its master has lost its last slot, and follows the source. So the
// replicas must know beforehand that the target has the higher epoch.
//
// That narrows the race, and does not close it: a replica that also hears its master in between takes the slot for
// unclaimed, and then accepts the source's claim with any epoch. reportLeavers names such a replica.
//
// If the nodes do not allow that, the move goes on with a note.
func (p *pair) keepReplicas(ctx context.Context) error {
	replicas := p.cluster.Replicas(p.to)
	if len(p.to.Slots) > 0 || len(replicas) == 0 || !p.to.Info.ReplicatesSetSlot() {
		return nil
	}
	for _, n := range replicas {
		p.mayLeave.Store(n.ID, Transfer{From: p.from, To: p.to})
	}
	err := raiseEpoch(ctx, p.cluster, p.to)
	if err == nil {
		err = p.awaitEpoch(ctx, replicas)
	} else if !link.Refused(err, "NOPERM", "ERR") {
		return err
	}
	if err != nil && ctx.Err() == nil {
		p.Report(Event{Note: fmt.Sprintf("the replicas of %v may leave it for %v, unless cluster-allow-replica-migration is off: %v", p.to, p.from, err)})
	}
	return ctx.Err()
}

// reportLeavers warns once of each replica that has left a new master for the source of its first slot.
func (m *Mover) reportLeavers(c *survey.Cluster) {
	for _, n := range c.Up() {
		value, _ := m.mayLeave.Load(n.ID)
		if t, ok := value.(Transfer); ok && n.MasterID == t.From.ID {
			m.mayLeave.Delete(n.ID)
			m.Report(Event{Note: fmt.Sprintf("warning: replica %v has left %v for %v: after the move, %s",
				n, t.To, t.From, advice.Keep(survey.Holders(n), advice.Replicate(t.To.ID)))})
		}
	}
}

// awaitEpoch waits until the replicas that answer know that the target has a higher epoch than the source. Valkey 8.0
// tells them only with its next ping.
func (p *pair) awaitEpoch(ctx context.Context, replicas []*survey.Node) error {
	return retry.Each(replicas, func(_ int, n *survey.Node) error {
		return retry.Do(ctx, p.nodeTimeout, func() error {
			if now, err := n.Refresh(ctx, false); err == nil {
				if target := now.View[p.to.ID]; target == nil || target.Epoch <= p.from.Epoch {
					return fmt.Errorf("%v does not know the epoch of %v", n, p.to)
				}
			}
			return nil
		})
	})
}
