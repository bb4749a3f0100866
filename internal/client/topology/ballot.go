package topology

import (
	"slices"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A ballot holds the votes of a poll. Each node reports a Map, called its view. The slots are divided into ranges,
// which are listed in the field `runs`. For each range, each view votes for one master.
//
// To make counting fast, a vote is stored as an index into addrs. Index 0 means no master.
type ballot struct {
	runs         []slotmap.Range
	addrs        []string          // addresses of the masters; addrs[0] is empty
	byID, byAddr map[string]uint16 // map the ID and the address of a master to its index in the field `addrs`
	votes        [][]uint16        // votes[i][j] is the vote of the i-th Map for the range runs[j], as an index into addrs
	// known maps each doubted slot (see poll.Doubt) to the master that the slot had before. The master is
	// given as an index into addrs.
	known map[uint16]uint16
}

// count counts the votes in the Maps of all nodes, and returns the result as a ballot.
func (p *poll) count() *ballot {
	if p.counted != nil {
		return p.counted
	}
	v := &ballot{runs: p.runs(), addrs: []string{""}, byID: make(map[string]uint16), byAddr: make(map[string]uint16)}
	for _, view := range p.views {
		v.votes = append(v.votes, v.votesOf(view))
	}
	v.known = make(map[uint16]uint16, len(p.doubtful))
	for slot := range p.doubtful {
		if s := p.known.Shard(slot); s != nil {
			v.known[slot] = v.number(s.Master)
		}
	}
	p.counted = v
	return v
}

// runs divides the slots into ranges for voting. A new range starts wherever the master changes in any node's Map.
// Each slot marked by Doubt gets a range of its own.
func (p *poll) runs() []slotmap.Range {
	firsts := []int{0, hashtag.Slots}
	for _, view := range p.views {
		for _, s := range view.Shards() {
			for _, r := range s.Ranges {
				firsts = append(firsts, int(r.First), int(r.Last)+1)
			}
		}
	}
	for slot := range p.doubtful {
		firsts = append(firsts, int(slot), int(slot)+1)
	}
	slices.Sort(firsts)
	firsts = slices.Compact(firsts)
	runs := make([]slotmap.Range, len(firsts)-1)
	for i := range runs {
		runs[i] = slotmap.Range{First: uint16(firsts[i]), Last: uint16(firsts[i+1] - 1)}
	}
	return runs
}

// votesOf returns the votes of one node's Map. For each slot range, the vote is the index of the range's master in
// v.addrs.
func (v *ballot) votesOf(view *slotmap.Map) []uint16 {
	of := make([]uint16, 0, len(view.Shards()))
	for _, s := range view.Shards() {
		of = append(of, v.number(s.Master))
	}
	votes := make([]uint16, len(v.runs))
	for i, r := range v.runs {
		if shard := view.Index(r.First); shard >= 0 {
			votes[i] = of[shard]
		}
	}
	return votes
}

// number returns the index of a master in v.addrs, and adds the master if necessary. It matches by node
// ID as well as by address, because one master may be known by several addresses.
func (v *ballot) number(n slotmap.Node) uint16 {
	number, ok := v.byID[n.ID]
	if !ok || n.ID == "" {
		number, ok = v.byAddr[n.Addr]
	}
	if !ok {
		number = uint16(len(v.addrs))
		v.addrs = append(v.addrs, n.Addr)
	}
	v.byID[n.ID], v.byAddr[n.Addr] = number, number
	return number
}

// winner returns the master that has more than half of the votes for slot range i. It returns false if no master has
// such a majority.
//
// If the slot was passed to poll.Doubt, the winner must also be the previously known master. Otherwise winner returns
// false.
func (v *ballot) winner(i int) (master uint16, ok bool) {
	for _, of := range v.votes {
		n := 0
		for _, other := range v.votes {
			if other[i] == of[i] {
				n++
			}
		}
		if 2*n > len(v.votes) {
			known, doubtful := v.known[v.runs[i].First]
			return of[i], !doubtful || known == of[i]
		}
	}
	return 0, false
}

// candidates returns the masters that received votes for slot range i, without duplicates. If poll.Doubt was called
// for the range, the result also includes the master that the range had before the vote.
func (v *ballot) candidates(i int) (numbers []uint16) {
	for _, of := range v.votes {
		if !slices.Contains(numbers, of[i]) {
			numbers = append(numbers, of[i])
		}
	}
	if known, doubtful := v.known[v.runs[i].First]; doubtful && !slices.Contains(numbers, known) {
		numbers = append(numbers, known)
	}
	return numbers
}

// A decision is a result of the vote: it names the master for some or all slots of one range in ballot.runs.
type decision struct {
	slots  slotmap.Range
	run    int
	master uint16
}

// decide returns the decisions for all slots. For each slot without a winner, it calls the function `settle`.
func (v *ballot) decide(settle func(uint16, []string) string) []decision {
	decisions := make([]decision, 0, len(v.runs))
	for i, r := range v.runs {
		if w, ok := v.winner(i); ok {
			decisions = append(decisions, decision{r, i, w})
			continue
		}
		for slot := int(r.First); slot <= int(r.Last); slot++ {
			one := slotmap.Range{First: uint16(slot), Last: uint16(slot)}
			decisions = append(decisions, decision{one, i, v.settle(i, one.First, settle)})
		}
	}
	return decisions
}

// settle calls the callback to choose the master of slot range i from the candidates. If the callback returns an
// address that is not a candidate, the first candidate is used.
func (v *ballot) settle(i int, slot uint16, settle func(uint16, []string) string) uint16 {
	numbers := v.candidates(i)
	masters := make([]string, len(numbers))
	for i, n := range numbers {
		masters[i] = v.addrs[n]
	}
	return numbers[max(0, slices.Index(masters, settle(slot, masters)))]
}
