package batch

import (
	"fmt"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/slotmap"
)

// Plan describes how a call divides its keys among the nodes, and among the slots of each node. It is immutable.
type Plan struct {
	door

	keys    int
	masters int // number of masters in the cluster
	limits  Limits
	groups  []Group
	parts   []Part // parts of all groups, in the order of the groups
}

// A Group contains the keys that go to one node.
type Group struct {
	Addr  string // address of the master; "" if the slots have no master
	Parts []Part // one part per slot, in the order in which the slots first appear
}

// Keys returns the number of keys that go to the node.
func (g *Group) Keys() (n int) {
	for _, part := range g.Parts {
		n += len(part.Keys)
	}
	return n
}

// Part has the keys of one slot.
type Part struct {
	Slot uint16
	Keys []int // positions of the keys in the call, ascending
}

// NewPlan returns the plan for sending the keys to the nodes of a slot map. Of the options, only [WithLimits] changes
// the plan.
//
//	fmt.Print(batch.NewPlan(client.SlotMap(), keys))
//
// A new client may have no slot map yet, so that the plan has no nodes. The client's Refresh loads the map.
func NewPlan(m *slotmap.Map, keys []string, opts ...Option) *Plan {
	p := newPlan(m, len(keys), keyStrings(keys), &planMemory{})
	p.limits = newOptions(opts).limits.withDefaults()
	return &p
}

// Groups returns the keys, grouped by node. The caller must not change the result.
func (p *Plan) Groups() []Group { return p.groups }

// Native reports whether all keys share a slot. If so, the call is sent as a single command with every strategy.
func (p *Plan) Native() bool { return len(p.parts) == 1 }

// Pick returns the strategy that Auto uses: Native, Pipelined or Parallel.
func (p *Plan) Pick() Strategy { return p.pick(p.Native()) }

func (p *Plan) pick(whole bool) Strategy {
	switch {
	case whole:
		return Native
	case len(p.groups) == 1:
		return Pipelined
	default:
		return Parallel
	}
}

// Requests returns the number of commands that a call sends with the given strategy. Slots without a master are not
// counted. For Native, the result is 0 if the keys are in different slots.
//
// The number does not apply to MSetEx, which sends one command for each key.
func (p *Plan) Requests(s Strategy) (n int) {
	if s == Native && !p.Native() {
		return 0
	}
	for _, g := range p.served() {
		switch {
		case p.Native():
			n++
		case s == Serial:
			n += g.Keys()
		default:
			n += p.limits.requests(g.Parts)
		}
	}
	return n
}

// requests returns how many commands are needed to send the parts. This is normally one command per part.
// But a pipeline holds at most l.Keys keys. If a part does not fit, the rest of its keys need another command in the
// next pipeline.
func (l Limits) requests(parts []Part) (n int) {
	room := l.Keys
	for _, part := range parts {
		for keys := len(part.Keys); keys > 0; n++ {
			taken := keys
			if l.Keys > 0 {
				taken = min(keys, room)
				if room -= taken; room == 0 {
					room = l.Keys
				}
			}
			keys -= taken
		}
	}
	return n
}

// Waits returns how many network round trips strategy s makes one after the other. Round trips that run in parallel
// count as one, and all are assumed to take the same time. Redirects and Limits.Bytes may cause more round trips.
func (p *Plan) Waits(s Strategy) (n int) {
	groups := p.served()
	if p.Native() || s == Serial || s == Native {
		return p.Requests(s)
	}
	waits := make([]int, min(p.limits.nodes(s, len(groups)), len(groups))) // number of round trips of each sender
	for _, g := range groups {
		first := slices.Index(waits, slices.Min(waits)) // the sender that finishes first takes the next node
		waits[first] += p.limits.pipelines(g.Keys())
		n = max(n, waits[first])
	}
	return n
}

// pipelines returns the number of pipelines that are necessary for the given number of keys.
func (l Limits) pipelines(keys int) int {
	if l.Keys <= 0 {
		return 1
	}
	return (keys + l.Keys - 1) / l.Keys
}

// nodes returns how many nodes receive a pipeline at the same time.
func (l Limits) nodes(s Strategy, groups int) int {
	switch {
	case s == Pipelined:
		return 1
	case l.Nodes <= 0:
		return max(1, groups)
	default:
		return l.Nodes
	}
}

// served returns the groups that have a master. It leaves out the group for slots without a master, which is always
// last if it exists.
func (p *Plan) served() []Group {
	if n := len(p.groups); n > 0 && p.groups[n-1].Addr == "" {
		return p.groups[:n-1]
	}
	return p.groups
}

// Skew returns the number of keys for the busiest node, divided by the average number of keys per
// master. 1 means that the load is even. If all keys share a hash tag, they are on one node, and
// the skew is the number of masters. The skew is 0 if nothing is sent.
func (p *Plan) Skew() float64 {
	most, all := 0, 0
	for _, g := range p.served() {
		n := g.Keys()
		most, all = max(most, n), all+n
	}
	if all == 0 {
		return 0
	}
	return float64(most*p.masters) / float64(all)
}

// String describes the plan: how many keys each node gets, what each strategy costs, and which strategy Auto uses.
func (p *Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s in %s on %d of %s", count(p.keys, "key"), count(len(p.parts), "slot"), len(p.served()), count(p.masters, "master"))
	if skew := p.Skew(); skew > 0 {
		fmt.Fprintf(&b, ", skew %.2f", skew)
	}
	b.WriteByte('\n')
	for _, g := range p.groups {
		addr := g.Addr
		if addr == "" {
			addr = "(no node)"
		}
		fmt.Fprintf(&b, "  %-21s %s in %s\n", addr, count(g.Keys(), "key"), count(len(g.Parts), "slot"))
	}
	if p.Native() {
		b.WriteString("Auto picks native: 1 command, atomic\n")
		return b.String()
	}
	if p.keys > 0 {
		fmt.Fprintf(&b, "Auto picks %s\n", p.Pick())
		for _, s := range []Strategy{Serial, Pipelined, Parallel} {
			fmt.Fprintf(&b, "  %-21s %s, %s\n", s, count(p.Requests(s), "request"), count(p.Waits(s), "wait"))
		}
	}
	return b.String()
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
