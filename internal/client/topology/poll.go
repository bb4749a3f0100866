package topology

import (
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/private"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A poll combines the Maps of several nodes into one Map by majority vote. Nodes can disagree, because changes take
// time to spread and do not reach isolated nodes.
//
// Each slot is decided separately. Every Map votes for the slot's master, and a candidate needs more than half of the
// votes to win.
//
// The zero value is an empty poll. A poll is not safe for concurrent use.
type poll struct {
	views []*slotmap.Map // the Map that each node reported

	known    *slotmap.Map    // slots passed to Doubt; for each of them, only the master that p.known names can win the vote
	doubtful map[uint16]bool // slots passed to the method Doubt; such a slot has a winner only if the majority agrees with p.known
	counted  *ballot         // result of counting the votes; nil if the votes must be counted again
}

// Add adds the Map of one node.
func (p *poll) Add(view *slotmap.Map) { p.views, p.counted = append(p.views, view), nil }

// Doubt keeps an outdated majority from deciding the given slots. Use it if the Map `known` may have newer information
// about these slots than most nodes, for example after a MOVED reply.
//
// Suppose that `known` names master A for one of these slots, and the majority votes for B. Then the slot has no
// winner, and the callback of [poll.Result] chooses the master.
func (p *poll) Doubt(known *slotmap.Map, slots map[uint16]bool) {
	p.known, p.doubtful, p.counted = known, slots, nil
}

// Len returns the number of Maps that were added to the poll.
func (p *poll) Len() int { return len(p.views) }

// Undecided returns the addresses of the masters that got votes for undecided slots. A slot is undecided if no
// candidate has won its vote. Each address appears once. The address "" stands for a vote that a slot has no master.
func (p *poll) Undecided() (masters []string) {
	v := p.count()
	seen := make(map[uint16]bool)
	for i := range v.runs {
		if _, ok := v.winner(i); ok {
			continue
		}
		for _, number := range v.candidates(i) {
			if !seen[number] {
				seen[number] = true
				masters = append(masters, v.addrs[number])
			}
		}
	}
	return masters
}

// Result returns the Map that the majority agrees on. The poll must not be empty.
//
// If the vote on a slot has no winner, the callback `settle` chooses the master. It receives the addresses of the
// candidates and must return one of them. The address "" leaves the slot unserved.
func (p *poll) Result(settle func(slot uint16, masters []string) string) *slotmap.Map {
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
	best, support := 0, p.addressSupport()
	for i, n := range agreeing {
		if n > agreeing[best] || (n == agreeing[best] && support[i] > support[best]) {
			best = i
		}
	}
	if agreeing[best] == hashtag.Slots {
		return p.views[best]
	}
	return p.amended(best, v, decisions)
}

// addressSupport returns, for each node's Map, how often the Maps agree with its addresses of masters. So among Maps that
// agree on all slots, one with the old address of a master loses.
func (p *poll) addressSupport() []int {
	votes := make(map[[2]string]int)
	for _, view := range p.views {
		for _, s := range view.Shards() {
			votes[[2]string{s.Master.ID, s.Master.Addr}]++
		}
	}
	support := make([]int, len(p.views))
	for i, view := range p.views {
		for _, s := range view.Shards() {
			support[i] += votes[[2]string{s.Master.ID, s.Master.Addr}]
		}
	}
	return support
}

// amended returns a copy of p.views[best] in which each slot has the master that `decisions` names for
// it.
func (p *poll) amended(best int, v *ballot, decisions []decision) *slotmap.Map {
	m := p.views[best]
	return private.Of(m).WithMasters(m, func(yield func(uint16, slotmap.Node) bool) {
		for _, d := range decisions {
			if v.votes[best][d.run] == d.master {
				continue
			}
			for slot := d.slots.First; slot <= d.slots.Last; slot++ {
				var master slotmap.Node
				if d.master != 0 {
					master = p.master(v, d.run, d.master)
				}
				if !yield(slot, master) {
					return
				}
			}
		}
	})
}

// master returns the complete Node, with ID and host name, for the address v.addrs[number]. It takes the Node from a
// Map that names this address as the master of slot range i.
func (p *poll) master(v *ballot, i int, number uint16) slotmap.Node {
	slot := v.runs[i].First
	for view, of := range v.votes {
		if of[i] == number {
			return p.views[view].Shard(slot).Master
		}
	}
	return p.known.Shard(slot).Master
}
