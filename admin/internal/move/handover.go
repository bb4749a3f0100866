package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// timeToFinish is how long a cancelled move goes on with the slots that are open. Otherwise these would refuse multi-key commands
// until the next run. At 20 ms from the nodes, it is enough for a slot with 5,000 small keys.
const timeToFinish = time.Second

// moveInParts uses MIGRATE to move a group of slots whose migration has not begun.
//
// Each part goes through these steps: IMPORTING, MIGRATING, MIGRATE, checkHandover, NODE, STABLE. A request with SETSLOT costs
// a round trip and a write of the node's cluster-config-file, so the last two steps share theirs with the first two of later parts.
// Still no part opens before the one before it has passed its checks and has its new owner.
func (p *pair) moveInParts(ctx context.Context, g group) (err error) {
	if err := p.checkClosed(g.slots); err != nil {
		return err
	}
	p.fresh = true
	parts, moved := g.parts(), 0
	upcoming := parts[1:]
	if g.next != nil {
		upcoming = append(upcoming, g.next.parts()[0])
	}
	for i, part := range parts {
		retry.Waiting(ctx, fmt.Errorf("%d keys of %s are moving", part.keys, slotset.Describe(part.slots)))
		if err = p.movePart(ctx, part, upcoming[i:]); err != nil {
			break
		}
		moved += len(part.slots)
	}
	if err == nil {
		err = p.handOver(ctx)
	}
	if err != nil {
		p.advance(moved - len(p.drained))
		if slices.ContainsFunc(g.slots, p.history.hasOpened) {
			p.leftOpen.Store(true)
		}
	}
	return err
}

// movePart opens the slots of g and moves their keys, while it previews the first of the upcoming parts.
func (p *pair) movePart(ctx context.Context, g group, upcoming []group) error {
	if !p.preview.has(g.slots) || !p.probed { // the drained slots must not stay open while prepare waits for a node
		if err := p.handOver(ctx); err != nil {
			return err
		}
	}
	keys, err := p.prepare(ctx, g)
	if err != nil {
		return errors.Join(err, p.close(ctx))
	}
	if len(upcoming) > 0 {
		p.startPreview(ctx, upcoming[0])
	}
	if err := p.open(ctx, g.slots); err != nil {
		_ = p.release(ctx) // it notices if the source was replaced during the handover
		return err
	}
	return p.empty(ctx, g, keys)
}

// prepare measures and checks the keys of closed slots, so that these are open only briefly, and a failed check leaves them closed.
func (p *pair) prepare(ctx context.Context, g group) ([]sample.Key, error) {
	if processOf(p.from) != processOf(p.cluster.ByID[p.from.ID]) || processOf(p.to) != processOf(p.cluster.ByID[p.to.ID]) {
		return nil, fmt.Errorf("%v or %v has restarted", p.from, p.to) // the next round counts the keys before another slot opens
	}
	if err := p.cancelled(); err != nil {
		return nil, err
	}
	keys, err := p.firstKeys(ctx, g)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(p.checkMemory(sample.Estimate(keys, g.keys)), p.to.CheckDisk(ctx)); err != nil {
		return nil, err
	}
	return keys, cmp.Or(p.probe(ctx, keys), p.cancelled())
}

// open starts the migration of the slots. The same requests hand over the drained slots, and clear the marks that the
// source no longer needs.
func (p *pair) open(ctx context.Context, slots []uint16) error {
	p.lastOpened = slots
	p.track(slots)
	// Set IMPORTING first, so that the target is ready when the source starts to redirect clients with ASK.
	if err := p.handOver(ctx, setSlotCmds(slots, "IMPORTING", p.from.ID)...); err != nil {
		if p.fresh && link.Refused(err, "is not a master") { // the source has failed over, and neither node has marked these slots
			p.history.close(slots, p.to.ID)
		}
		return err
	}
	return p.clearMarks(ctx, p.from, setSlotCmds(slots, "MIGRATING", p.to.ID)...)
}

// empty moves the remaining keys of the migrating slots, and checks that the target may become their owner. It first
// moves the keys in the parameter `keys`, whose sizes are already known.
func (p *pair) empty(ctx context.Context, g group, keys []sample.Key) error {
	err := p.drain(ctx, g, keys)
	// A failover can undo a handover that only the target knows of, so at most one part may be in that state. The news usually
	// takes a millisecond, but TCP often holds it back for 40 ms, because the servers leave Nagle's algorithm on for their bus.
	canFailOver := len(p.cluster.ShardOf(p.from)) > 1 || len(p.cluster.ShardOf(p.to)) > 1
	if err == nil && canFailOver && claimsAny(p.from, p.handed) {
		if err = p.release(ctx); err == nil {
			err = p.drain(ctx, g, nil)
		}
	}
	if err == nil {
		err = p.checkHandover(g.slots)
	}
	if err != nil {
		p.followSource(ctx)
		return err
	}
	p.drained = g.slots
	return nil
}

// close completes the move of all slots that empty has accepted.
func (p *pair) close(ctx context.Context) error {
	if err := p.handOver(ctx); err != nil {
		return err
	}
	return p.release(ctx)
}

// handOver makes the target the owner of the drained slots. The commands `more` follow in the same request.
//
// Only the target is told. If the source were told first, an interruption would leave the slots without an owner.
func (p *pair) handOver(ctx context.Context, more ...link.Cmd) error {
	p.audit.handOver(p.to, p.drained)
	errs := runSetSlots(ctx, p.to, append(setSlotCmds(p.drained, "NODE", p.to.ID), more...))
	if cmp.Or(errs[:len(p.drained)]...) == nil {
		p.history.close(p.drained, p.to.ID)
		p.handed, p.drained = append(p.handed, p.drained...), nil
	}
	return cmp.Or(errs...)
}

// release ends the migration of the handed slots on the source. Before that, it waits until the source has learned over the
// cluster bus that the target owns them. The wait ensures that at least one node besides the target knows the new owner.
func (p *pair) release(ctx context.Context) error {
	if len(p.handed) == 0 {
		return nil
	}
	var from *survey.Node
	err := retry.Do(ctx, p.from.Timeout, func() (err error) {
		if from, err = p.from.Refresh(ctx, false); err == nil && claimsAny(from, p.handed) {
			return fmt.Errorf("%v has not heard that %v owns %s", from, p.to, slotset.Describe(p.handed))
		}
		return err
	})
	replaced := from == nil || (!from.IsMaster() && from.MasterID != p.to.ID)
	if replaced && ctx.Err() == nil { // a replica may have served the slots since checkHandover
		p.audit.suspectDeleted(sourceChanged)
		err = cmp.Or(err, fmt.Errorf("%v is no longer a master", p.from))
	}
	if err != nil {
		return errors.New(err.Error()) // return a plain error, so that the move is retried even if err forbids retries: the source may have failed over to a new master
	}
	return p.clearMarks(ctx, from)
}

// clearMarks removes MIGRATING from the handed slots that the source, in its state `from`, no longer claims. Clients do not
// notice such a mark. The commands `more` follow in the same request.
//
// Valkey clears the mark itself, but does not replicate that. Without STABLE, its replication stream would end with
// MIGRATING, and a replica that replays the stream after a restart would reopen the slot when it takes over.
func (p *pair) clearMarks(ctx context.Context, from *survey.Node, more ...link.Cmd) error {
	var marked, claimed []uint16
	for _, slot := range p.handed {
		switch {
		case slotset.Contains(from.Slots, slot):
			claimed = append(claimed, slot)
		case from.IsMaster() && (from.Migrating[slot] != "" || from.Info.ReplicatesSetSlot()): // a source that has lost its last slot can be a replica
			marked = append(marked, slot)
		}
	}
	if err := cmp.Or(runSetSlots(ctx, from, append(setSlotCmds(marked, "STABLE"), more...))...); err != nil {
		return err
	}
	p.handed = claimed
	return nil
}

func claimsAny(n *survey.Node, slots []uint16) bool {
	return slices.ContainsFunc(slots, func(slot uint16) bool { return slotset.Contains(n.Slots, slot) })
}

// setSlots sends CLUSTER SETSLOT for each slot.
func setSlots(ctx context.Context, n *survey.Node, slots []uint16, args ...any) error {
	return cmp.Or(runSetSlots(ctx, n, setSlotCmds(slots, args...))...)
}

func setSlotCmds(slots []uint16, args ...any) []link.Cmd {
	cmds := make([]link.Cmd, len(slots))
	for i, slot := range slots {
		cmds[i] = append(link.Cmd{"CLUSTER", "SETSLOT", slot}, args...)
	}
	return cmds
}

// runSetSlots sends commands of CLUSTER SETSLOT, each for another slot. It returns an error for each one that may not have run.
func runSetSlots(ctx context.Context, n *survey.Node, cmds []link.Cmd) []error {
	if !n.Info.IsValkey() || n.Info["connected_slaves"] == "0" {
		replies, err := n.Try(ctx, cmds...)
		errs := slices.Repeat([]error{err}, len(cmds))
		for i, reply := range replies {
			errs[i] = reply.Err
		}
		return errs
	}
	// Valkey waits for all its replicas at each SETSLOT. In a pipeline these waits add up, and the node can fall silent
	// for longer than Options.Timeout. On several connections they overlap.
	errs := make([]error, len(cmds))
	_ = retry.Each(cmds[:min(len(cmds), setSlotConns)], func(conn int, _ link.Cmd) (err error) {
		for i := conn; i < len(cmds); i += setSlotConns {
			if err == nil {
				err = n.Beside(conn).Run(ctx, cmds[i]...)
			}
			errs[i] = err
		}
		return nil
	})
	return errs
}
