package layout

import (
	"cmp"
	"math"
	"slices"
)

// A Master describes one master in the input of Balance.
type Master struct {
	Slots  []uint16
	Weight float64 // relative share of the load; with 0, the master gives all its slots away
	Keeps  bool    // the master gives no slots away
}

// Balance chooses slots to move, so that the load of each master becomes proportional to its weight. It returns the
// slots that each master receives. No master both gives and receives.
//
// `cost` holds the load of each slot. All costs and at least one weight must be positive.
//
// `tolerance` is a fraction. For example, with 0.02 nothing moves if every master is within 2% of its ideal load.
func Balance(masters []Master, cost []float64, tolerance float64) [][]uint16 {
	b := balance{masters: masters, cost: cost, received: make([][]uint16, len(masters))}
	if b.measure(tolerance) {
		return b.received
	}
	// Always take the next slot from the most overloaded master, so that rounding errors do not accumulate on one
	// master.
	for len(b.donors) > 0 && len(b.receivers) > 0 {
		b.offer(slices.MaxFunc(b.donors, b.byExcess), slices.MinFunc(b.receivers, b.byExcess))
	}
	if slices.Min(cost) == slices.Max(cost) {
		b.joinRanges()
	}
	for _, slots := range b.received {
		slices.Sort(slots)
	}
	return b.received
}

type balance struct {
	masters []Master
	cost    []float64
	excess  []float64 // for each master, its load minus its ideal load
	// offers lists, for each overloaded master, the slots that it could still give away. The slots with
	// the highest cost come first. Each slot is considered only once.
	offers            [][]uint16
	kept              []int // number of slots that each master has not given away
	donors, receivers []int
	received          [][]uint16
}

func (b *balance) byExcess(i, j int) int { return cmp.Compare(b.excess[i], b.excess[j]) }

// measure divides the masters into donors (too much load) and receivers (too little load). It reports whether all
// masters are already within the tolerance.
func (b *balance) measure(tolerance float64) (balanced bool) {
	var total, weights float64
	for _, m := range b.masters {
		var load float64
		for _, slot := range m.Slots {
			load += b.cost[slot]
		}
		total, weights = total+load, weights+m.Weight
		b.excess, b.kept = append(b.excess, load), append(b.kept, len(m.Slots))
		b.offers = append(b.offers, slices.SortedStableFunc(slices.Values(m.Slots), func(x, y uint16) int {
			return cmp.Compare(b.cost[y], b.cost[x])
		}))
	}
	balanced = true
	for i, m := range b.masters {
		share := total * (m.Weight / weights)
		b.excess[i] -= share
		balanced = balanced && math.Abs(b.excess[i]) <= tolerance*share
		if b.excess[i] > 0 && !m.Keeps {
			b.donors = append(b.donors, i)
		} else if m.Weight > 0 {
			b.receivers = append(b.receivers, i)
		}
	}
	return balanced
}

// offer moves the first slot in b.offers[from] to the master `to`, if that brings the two masters closer to their
// ideal loads.
//
// A master never gives away its last slot, because a master without slots becomes a replica. The exception is a master
// with weight 0, which gives away all its slots.
func (b *balance) offer(from, to int) {
	const rounding = 1 + 1e-6
	slot := b.offers[from][0]
	cost, surplus, lack := b.cost[slot], b.excess[from], -b.excess[to]
	helps := cost*rounding < surplus+lack && b.kept[from] > 1
	if helps || b.masters[from].Weight == 0 {
		b.received[to] = append(b.received[to], slot)
		b.excess[from], b.excess[to] = surplus-cost, cost-lack
		b.kept[from]--
	}
	b.offers[from] = b.offers[from][1:]
	if len(b.offers[from]) == 0 {
		b.donors = slices.DeleteFunc(b.donors, func(i int) bool { return i == from })
	}
}

// joinRanges redistributes the moving slots so that each receiver gets consecutive slots. Consecutive slots form fewer
// ranges, which keeps the slot map small. Call joinRanges only if all slots have the same cost; otherwise it would
// change the loads.
func (b *balance) joinRanges() {
	var moving []uint16
	for i, m := range b.masters {
		moving = append(moving, m.Slots[b.kept[i]:]...)
	}
	for _, slots := range b.received {
		moving = moving[copy(slots, moving):]
	}
}
