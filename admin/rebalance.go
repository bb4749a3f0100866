package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/layout"
	"github.com/slotmesh/slotmesh/admin/internal/move"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
)

// A Measure says how the load of a master is measured, for example by its number of slots or keys.
type Measure string

// The measures that Rebalance can even out. [Admin.Skew] describes how memory and traffic are estimated.
const (
	BySlots   Measure = "slots"
	ByKeys    Measure = "keys"
	ByMemory  Measure = "memory"
	ByTraffic Measure = "traffic"
)

// RebalanceOptions are the options of Rebalance.
type RebalanceOptions struct {
	MoveOptions

	// By selects the kind of load that is balanced between the masters. Defaults to BySlots.
	By Measure

	// Weights sets the relative share of each master. The default weight is 1. A master with weight 0 gives away all
	// its slots. It then becomes a replica, unless cluster-allow-replica-migration is off.
	Weights map[string]float64

	// Tolerance is how uneven the load may be before any slot moves. For example, with 0.02 nothing moves if every
	// master is within 2% of its share. Defaults to 0 for BySlots, and to 0.02 for the other measures.
	Tolerance float64
}

// Rebalance returns a plan that moves slots until each master has its share of the load. Empty masters get a share
// too.
func (a *Admin) Rebalance(ctx context.Context, opts RebalanceOptions) (*Plan, error) {
	opts.By = cmp.Or(opts.By, BySlots)
	if opts.By != BySlots {
		opts.Tolerance = cmp.Or(opts.Tolerance, 0.02)
	}
	return a.plan(ctx, "rebalance", func(p *Plan, c *survey.Cluster) error {
		if !(opts.Tolerance >= 0 && opts.Tolerance < 1) {
			return fmt.Errorf("the tolerance %v is not a fraction from 0 to below 1", opts.Tolerance)
		}
		shares, err := p.weigh(ctx, c, opts.Weights)
		if err = cmp.Or(c.Covered(), err); err != nil {
			return err
		}
		cost, err := p.slotCosts(ctx, c, opts.By)
		if err != nil {
			return err
		}
		return p.moveSlots(ctx, c, moves{opts: opts.MoveOptions, goals: func(c *survey.Cluster) []move.Goal {
			return balance(c, shares, cost, opts.Tolerance)
		}})
	})
}

// weigh returns the weight of each master.
func (p *Plan) weigh(ctx context.Context, c *survey.Cluster, weights map[string]float64) (map[*survey.Node]layout.Master, error) {
	shares := map[*survey.Node]layout.Master{}
	for _, n := range c.Masters() {
		shares[n] = layout.Master{Weight: 1}
	}
	for name, weight := range weights {
		if !(weight >= 0 && weight <= 1e15) {
			return nil, fmt.Errorf("the weight %v of %q is not between 0 and 1e15", weight, name)
		}
		if n, err := c.Find(ctx, name); err == nil && weight == 0 && !n.IsMaster() {
			p.warn("%v is a replica, so its weight has no effect", n) // only a warning: the node may have been a master until an earlier run took away all its slots
			continue
		}
		n, err := c.FindMaster(ctx, name)
		if err != nil {
			return nil, err
		}
		shares[n] = layout.Master{Weight: weight}
	}
	for _, share := range shares {
		if share.Weight > 0 {
			return shares, nil
		}
	}
	return nil, errors.New("at least one master needs a weight above 0")
}

func equalCosts() []float64 { return slices.Repeat([]float64{1}, hashtag.Slots) }

// slotCosts returns the load of each slot.
func (p *Plan) slotCosts(ctx context.Context, c *survey.Cluster, by Measure) (cost []float64, err error) {
	if by == BySlots {
		return equalCosts(), nil
	}
	load, err := sample.CountAll(ctx, c)
	if err != nil {
		return nil, err
	}
	switch by {
	case ByKeys:
		cost = load.Keys
	case ByMemory:
		cost, err = load.Bytes, load.MeasureMemory(ctx, defaultSamples, defaultSampleRate)
	case ByTraffic:
		cost, err = load.Traffic, load.MeasureTraffic(ctx)
		if !load.SlotStats {
			p.warn("the servers do not count traffic by slot (cluster-slot-stats-enabled), so the plan assumes that all keys of a master are equally busy")
		}
	default:
		return nil, fmt.Errorf("%q is not a measure: use slots, keys, memory or traffic", by)
	}
	// Add a small cost to every slot, so that the idle slots do not all end up on one master. Together these additions
	// are 1 % of the total load.
	var total float64
	for _, x := range cost {
		total += x
	}
	for slot := range cost {
		cost[slot] += cmp.Or(total, 1) / 100 / hashtag.Slots
	}
	return cost, err
}

// balance returns the goals (slots and their new owners) that give each master its share of the slots. A master that
// is not in `shares` gets no slots.
func balance(c *survey.Cluster, shares map[*survey.Node]layout.Master, cost []float64, tolerance float64) (goals []move.Goal) {
	nodes := c.Masters()
	masters := make([]layout.Master, len(nodes))
	for i, n := range nodes {
		masters[i] = shares[n]
		masters[i].Slots = c.SlotsOf(n)
	}
	for i, slots := range layout.Balance(masters, cost, tolerance) {
		if len(slots) > 0 {
			goals = append(goals, move.Goal{Slots: slots, To: c.ShardOf(nodes[i])})
		}
	}
	return goals
}
