package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/move"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
)

// A Provisioner starts and stops the nodes of one cluster. The program examples/ops has a Provisioner that runs nodes
// as local processes.
type Provisioner interface {
	// Supply starts an empty node in cluster mode. It waits until the node answers, and returns the node's address.
	Supply(ctx context.Context) (addr string, err error)

	// Supplied lists all nodes that Supply has started and Release has not yet stopped. The list must survive a
	// restart of your program, so that Scale can resume an interrupted run. Scale removes only nodes on this list.
	Supplied(ctx context.Context) (addrs []string, err error)

	// Release stops a node. Scale calls it only for a node that is empty and belongs to no cluster.
	Release(ctx context.Context, addr string) error
}

// ScaleOptions are the options of Scale.
type ScaleOptions struct {
	MoveOptions
	Provisioner Provisioner // required
	Replicas    int         // number of replicas for each new master
}

// Scale plans to grow or shrink the cluster to the given number of shards, with the slots divided evenly.
// [Policy.Decide] can recommend a number. No node is supplied or released until the plan runs.
//
// Scale removes the smallest shards first. It removes a shard only if all its nodes come from the Provisioner.
//
// Run returns [ErrDataAtRisk] for a [Danger] that shows only when the new nodes exist, such as "no-password".
func (a *Admin) Scale(ctx context.Context, shards int, opts ScaleOptions) (*Plan, error) {
	return a.plan(ctx, "scale", func(p *Plan, c *survey.Cluster) error {
		if shards < 1 || shards > hashtag.Slots || opts.Replicas < 0 || opts.Provisioner == nil {
			return errors.New("it needs 1 to 16384 shards, 0 or more replicas, and a Provisioner")
		}
		s := scaler{a, p, opts, shards}
		supplied, silent, err := s.supplied(ctx)
		if err = cmp.Or(opts.check(), err, c.Covered()); err != nil {
			return err
		}
		for _, err := range silent {
			p.warn("a supplied node is neither used nor released: %v", err)
		}
		empty := len(c.Masters()) - len(c.Serving())
		if missing := shards - len(c.Serving()); missing > 0 && missing+empty*opts.Replicas >= empty {
			p.step("add %d shards with %d replicas each, from nodes that are unused or new", missing, opts.Replicas)
			s.describeSpread(p, c)
			p.count("add shards", 0, "", s.grow)
		} else if err := s.shrink(ctx, p, c, supplied); err != nil {
			return err
		}
		if len(p.Steps) > 0 || slices.ContainsFunc(supplied, func(n *survey.Node) bool { return unused(c, n) }) {
			p.step("release the supplied nodes that are not in the cluster")
			p.do("release nodes", s.release)
		}
		return p.takeCensus(ctx, c, nil)
	})
}

type scaler struct {
	admin *Admin
	plan  *Plan
	ScaleOptions
	shards int
}

// supplied returns the supplied nodes that answer, and the errors of the others. Scale neither uses nor releases those.
func (s scaler) supplied(ctx context.Context) (nodes []*survey.Node, silent []error, err error) {
	addrs, err := s.Provisioner.Supplied(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list the supplied nodes: %w", err)
	}
	nodes, silent = make([]*survey.Node, len(addrs)), make([]error, len(addrs))
	_ = retry.Each(slices.Sorted(slices.Values(addrs)), func(i int, addr string) error {
		nodes[i], silent[i] = member.Contact(ctx, s.admin.surveyor, addr)
		return nil
	})
	nodes = slices.DeleteFunc(nodes, func(n *survey.Node) bool { return n == nil })
	return nodes, slices.DeleteFunc(silent, func(err error) bool { return err == nil }), ctx.Err()
}

func unused(c *survey.Cluster, n *survey.Node) bool {
	return c.ByID[n.ID] == nil && n.Alone() && n.Info.Keys() == 0
}

// grow adds all new masters and their replicas before it moves any slots, so that moved keys always have replicas.
func (s scaler) grow(ctx context.Context, r *reporter) error {
	for {
		plan, err := s.nextNode(ctx)
		if err != nil {
			return err
		}
		if plan == nil {
			return s.spread(ctx, r)
		}
		if err := s.plan.refuse(plan.dangers...); err != nil {
			return errors.Join(fmt.Errorf("a new node has its configuration from ScaleOptions.Provisioner: %w", err), s.release(ctx))
		}
		if err := s.run(ctx, plan, r); err != nil {
			return err
		}
	}
}

// run carries out a plan that could be made only while Scale runs, unless it has a danger that is not accepted.
func (s scaler) run(ctx context.Context, part *Plan, r *reporter) error {
	part.Accept(s.plan.accepted...)
	if err := part.refuse(part.dangers...); err != nil {
		return err
	}
	return part.runActions(ctx, r.send)
}

// nextNode returns the plan that adds one more node, or nil if the new shards are complete.
func (s scaler) nextNode(ctx context.Context) (*Plan, error) {
	c, err := s.admin.look(ctx)
	if err != nil {
		return nil, err
	}
	// Choose the masters of the new shards from the masters without slots. There may be more such masters than needed.
	// The reason is that a node that is to become a replica first joins as a master, and an interrupted run leaves it
	// in that role.
	empty := slices.DeleteFunc(c.Masters(), func(n *survey.Node) bool { return len(n.Slots) > 0 })
	slices.SortStableFunc(empty, func(a, b *survey.Node) int { return len(c.ShardOf(b)) - len(c.ShardOf(a)) })
	missing, replicaOf := max(0, s.shards-len(c.Serving())), ""
	chosen := empty[:min(missing, len(empty))]
	if len(chosen) == missing {
		i := slices.IndexFunc(chosen, func(n *survey.Node) bool { return len(c.ShardOf(n)) <= s.Replicas })
		if i < 0 {
			return nil, nil
		}
		replicaOf = chosen[i].ID
	}
	addr, err := s.freeNode(ctx, chosen)
	if err != nil {
		return nil, err
	}
	return s.admin.AddNode(ctx, addr, replicaOf)
}

// freeNode returns the address of a master without slots. It prefers a node that the Provisioner has supplied earlier
// and that is not in `taken`. If there is no such node, it asks the Provisioner for a new one.
func (s scaler) freeNode(ctx context.Context, taken []*survey.Node) (string, error) {
	supplied, _, err := s.supplied(ctx)
	if err != nil {
		return "", err
	}
	slices.SortStableFunc(supplied, func(a, b *survey.Node) int { return len(b.View) - len(a.View) }) // prefer nodes that have already joined the cluster
	for _, n := range supplied {
		if n.IsMaster() && len(n.Slots) == 0 && !hasNode(taken, n.ID) {
			return n.Addr, nil
		}
	}
	addr, err := s.Provisioner.Supply(ctx)
	if err != nil {
		return "", err
	}
	if _, err = member.Contact(ctx, s.admin.surveyor, addr); err != nil && ctx.Err() == nil { // or each run would leave one more
		return "", errors.Join(fmt.Errorf("the new node cannot be used, so it is released: %w", err), s.Provisioner.Release(ctx, addr))
	}
	return addr, err
}

func hasNode(nodes []*survey.Node, id string) bool {
	return slices.ContainsFunc(nodes, func(n *survey.Node) bool { return n.ID == id })
}

// describeSpread adds the step for spread, whose slots are chosen only when it runs.
func (s scaler) describeSpread(p *Plan, c *survey.Cluster) {
	server := c.Serving()[0].Info
	if !s.Atomic || !server.MovesAtomically() {
		p.step("spread the slots evenly")
		return
	}
	p.step("spread the slots evenly, atomically where the nodes allow it")
	p.warnOfAtomicFaults(server)
}

func (s scaler) spread(ctx context.Context, r *reporter) error {
	plan, err := s.admin.plan(ctx, "spread slots", func(p *Plan, c *survey.Cluster) error {
		p.census = s.plan.census
		return s.even(ctx, p, c)
	})
	if err != nil {
		return err
	}
	return s.run(ctx, plan, r)
}

func (s scaler) even(ctx context.Context, p *Plan, c *survey.Cluster) error {
	if n := len(c.Masters()); n != s.shards {
		return fmt.Errorf("the cluster has %d masters instead of %d: remove the masters without slots, or plan Scale again", n, s.shards)
	}
	shares, err := p.weigh(ctx, c, nil)
	if err = cmp.Or(c.Covered(), err); err != nil {
		return err
	}
	goals := func(c *survey.Cluster) []move.Goal { return balance(c, shares, equalCosts(), 0) }
	return p.moveSlots(ctx, c, moves{opts: s.MoveOptions, goals: goals})
}

// shrink reduces the cluster to the wanted number of shards. It also finishes interrupted removals: it removes nodes
// that were already reset but that the cluster has not yet forgotten.
func (s scaler) shrink(ctx context.Context, p *Plan, c *survey.Cluster, supplied []*survey.Node) error {
	foreign := func(id string) bool { return !hasNode(supplied, id) }
	removable := slices.DeleteFunc(c.Masters(), func(n *survey.Node) bool { return slices.ContainsFunc(c.ShardOf(n), foreign) })
	slices.SortStableFunc(removable, func(a, b *survey.Node) int { return slotset.Count(a.Slots) - slotset.Count(b.Slots) })
	surplus := len(c.Masters()) - s.shards
	if surplus > len(removable) {
		return fmt.Errorf("%d shards must go, but only %d consist of supplied nodes: use RemoveNode", surplus, len(removable))
	}
	var ids []string
	for _, master := range removable[:surplus] {
		ids = append(ids, c.ShardOf(master)...)
	}
	for _, n := range c.Where(func(n *survey.Node) bool { return !foreign(n.ID) }) {
		if master := c.ByID[n.MasterID]; n.Alone() {
			ids = append(ids, n.ID)
		} else if master != nil && len(c.Replicas(master)) > s.Replicas && !slices.Contains(ids, n.ID) {
			p.warn("the shard of %v has more than %d replicas: use RemoveNode if it does not need this one", n, s.Replicas)
		}
	}
	if len(ids) == 0 {
		return s.even(ctx, p, c)
	}
	err := p.remove(ctx, c, ids, s.MoveOptions)
	s.describeSpread(p, c)
	p.count("spread slots", 0, "", s.spread)
	return err
}

func (s scaler) release(ctx context.Context) error {
	c, err := s.admin.look(ctx)
	if err != nil {
		return err
	}
	supplied, _, err := s.supplied(ctx)
	for _, n := range supplied {
		if err == nil && unused(c, n) {
			err = s.Provisioner.Release(ctx, n.Addr)
		}
	}
	return err
}
