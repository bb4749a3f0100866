package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// A Policy says how many shards a cluster needs. It looks only at the mean load of the masters. If a single master
// is overloaded, the cluster needs Rebalance rather than more shards.
type Policy struct {
	MinShards int // defaults to 3
	MaxShards int // required

	MemoryBytes Band
	Operations  Band // commands per second

	// Connections can only keep shards from being removed. More shards do not lower this load, because each client
	// connects to every master.
	Connections Band
}

// A Band is the acceptable range for one kind of load on a master. With the zero Band, that load is ignored.
type Band struct {
	Low, High float64
}

// A Decision is the advice of a Policy.
type Decision struct {
	Shards int    `json:"shards"` // the number of shards that the cluster should have
	Change int    `json:"change"` // 1 to add a shard, -1 to remove one, or 0
	Reason string `json:"reason"`
}

// A criterion pairs a measured load with its acceptable range.
type criterion struct {
	Band
	name string
	load float64 // sum over the masters

	divisible bool // more shards lower the load of each
}

func (p Policy) criteria(u Usage) []criterion {
	return slices.DeleteFunc([]criterion{
		{p.MemoryBytes, "bytes of memory", float64(u.MemoryBytes), true},
		{p.Operations, "commands per second", u.PerSecond.Commands, true},
		{p.Connections, "connections", float64(u.Connections), false},
	}, func(c criterion) bool { return c.Band == Band{} })
}

// Decide recommends a number of shards from samples of [Admin.Metrics], oldest first. A sample votes to add a shard if
// memory or operations are above High. It votes to remove one if all loads are below Low, and would stay below High. If a
// node did not answer, it votes for no change.
//
// Decide recommends a change only if all samples vote for it. So with the samples of the last ten minutes, a shorter peak
// causes no change, and two changes are at least ten minutes apart.
func (p Policy) Decide(samples ...*Metrics) (Decision, error) {
	p.MinShards = cmp.Or(p.MinShards, 3)
	if err := p.check(samples); err != nil {
		return Decision{}, failed("decide", err)
	}
	d := p.advise(samples[len(samples)-1])
	for _, m := range samples {
		if earlier := p.advise(m); d.Change != 0 && (earlier.Shards != d.Shards || earlier.Change != d.Change) {
			return Decision{Shards: d.Shards - d.Change, Reason: d.Reason + ", but not in all samples"}, nil
		}
	}
	return d, nil
}

func (p Policy) check(samples []*Metrics) error {
	if len(samples) == 0 || slices.Contains(samples, nil) {
		return errors.New("a sample of Metrics is missing")
	}
	if p.MinShards < 1 || p.MaxShards < p.MinShards {
		return fmt.Errorf("MinShards is %d and MaxShards is %d, but 1 <= MinShards <= MaxShards must hold", p.MinShards, p.MaxShards)
	}
	for _, c := range p.criteria(Usage{}) {
		if !(0 <= c.Low && c.Low < c.High) {
			return fmt.Errorf("the band for %s needs 0 <= Low < High", c.name)
		}
	}
	return nil
}

func (p Policy) advise(m *Metrics) Decision {
	var shards int
	var silent string
	for _, n := range m.Nodes {
		shards += min(1, len(n.Slots))
		if n.Error != "" {
			silent = n.name()
		}
	}
	change, reason := adviseByLoad(p.criteria(m.Total), float64(shards))
	switch {
	case silent != "":
		change, reason = 0, silent+" does not answer"
	case shards < p.MinShards:
		change, reason = 1, "the cluster has fewer shards than MinShards"
	case shards > p.MaxShards && change <= 0:
		change, reason = -1, "the cluster has more shards than MaxShards"
	case shards+change > p.MaxShards:
		change, reason = 0, reason+", but MaxShards is reached"
	case shards+change < p.MinShards:
		change, reason = 0, reason+", but MinShards is reached"
	}
	return Decision{Shards: shards + change, Change: change, Reason: reason}
}

func adviseByLoad(criteria []criterion, shards float64) (change int, reason string) {
	if len(criteria) == 0 {
		return 0, "the policy has no band"
	}
	change, reason = -1, "all loads are below their bands"
	for _, c := range criteria {
		switch mean := c.load / shards; {
		case mean > c.High && !c.divisible:
			change, reason = 0, fmt.Sprintf("the masters have %.0f %s each, more than %.0f, but more shards would not lower that", mean, c.name, c.High)
		case mean > c.High:
			return 1, fmt.Sprintf("the masters have %.0f %s each, more than %.0f", mean, c.name, c.High)
		case mean >= c.Low:
			change, reason = 0, fmt.Sprintf("the masters have %.0f %s each, which is within the band", mean, c.name)
		case c.load >= c.High*(shards-1):
			change, reason = 0, fmt.Sprintf("fewer masters would have more than %.0f %s each", c.High, c.name)
		}
	}
	return change, reason
}
