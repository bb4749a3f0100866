package slotmap

import (
	"slices"

	"github.com/slotmesh/slotmesh/hashtag"
)

// A Poll combines the Maps of several nodes into one Map by majority vote. Nodes can disagree, because changes take
// time to spread and do not reach isolated nodes.
//
// Each slot is decided separately. Every Map votes for the slot's master, and a candidate needs more than half of the
// votes to win.
//
// The zero value is an empty Poll. A Poll is not safe for concurrent use.
type Poll struct {
	views []*Map // the Map that each node reported

	known    *Map            // the Map that was passed to Doubt
	doubtful map[uint16]bool // slots passed to Doubt; for these, only the master in p.known can win the vote
	counted  *ballot         // counted votes; nil if the views have changed since the last count
}

// Add adds the Map of one node.
func (p *Poll) Add(view *Map) { p.views, p.counted = append(p.views, view), nil }

// Doubt protects the given slots from an outdated majority. Use it if the Map `known` may have newer information about
// these slots than most nodes, for example after a MOVED reply.
//
// Suppose that this Map names master A for such a slot, and the majority votes for B. Then the slot has no winner, and
// the callback of [Poll.Result] decides.
func (p *Poll) Doubt(known *Map, slots map[uint16]bool) {
	p.known, p.doubtful, p.counted = known, slots, nil
}

// Len returns the number of Maps.
func (p *Poll) Len() int { return len(p.views) }

// Undecided returns the addresses of the candidates for all slots without a winner. Each address appears once.
// The address "" stands for a vote that a slot has no master.
func (p *Poll) Undecided() (masters []string) {
	v := p.count()
	for i := range v.runs {
		if _, ok := v.winner(i); ok {
			continue
		}
		for _, number := range v.candidates(i) {
			if addr := v.addrs[number]; !slices.Contains(masters, addr) {
				masters = append(masters, addr)
			}
		}
	}
	return masters
}

// Result returns the Map that the majority agrees on. The Poll must not be empty.
//
// The callback decides each slot that has no winner. It receives the candidates' addresses and must return one of
// them. The address "" leaves the slot unserved.
func (p *Poll) Result(settle func(slot uint16, masters []string) string) *Map {
	v := p.count()
	decisions := v.decide(settle)
	agreeing := make([]int, len(p.views)) // for each node's Map, the number of slots where it agrees with the result
	for _, d := range decisions {
		for view, of := range v.votes {
			if of[d.run] == d.master {
				agreeing[view] += d.slots.Len()
			}
		}
	}
	best := 0
	for i, n := range agreeing {
		if n > agreeing[best] {
			best = i
		}
	}
	if agreeing[best] == hashtag.Slots {
		return p.views[best]
	}
	return p.amended(best, v, decisions)
}

// amended returns a copy of p.views[best] in which each slot has the master that was decided for it.
func (p *Poll) amended(best int, v *ballot, decisions []decision) *Map {
	m := p.views[best].draft()
	for _, d := range decisions {
		if v.votes[best][d.run] == d.master {
			continue
		}
		for slot := int(d.slots.First); slot <= int(d.slots.Last); slot++ {
			if d.master == 0 {
				m.m.index[slot] = 0
			} else {
				m.assign(uint16(slot), p.master(v, d.run, d.master))
			}
		}
	}
	return m.build()
}

// master returns the full Node for the address v.addrs[number]. The ID and host name come from a Map that voted for
// this node in slot range i.
func (p *Poll) master(v *ballot, i int, number uint16) Node {
	slot := v.runs[i].First
	for view, of := range v.votes {
		if of[i] == number {
			return p.views[view].Shard(slot).Master
		}
	}
	return p.known.Shard(slot).Master
}
