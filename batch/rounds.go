package batch

import "slices"

// rounds divides the requests of a call into rounds. The requests of a round are sent together.
//
// If the keys for all nodes fit into one round, the router sends them to the nodes at the same time. Otherwise each
// round goes to one node, and Parallel has several senders.
type rounds struct {
	senders int // number of rounds that may be in flight at once

	parts []Part // parts that are not sent yet
	size  int    // number of parts in each round

	// If the field `size` is 0, each sender takes a group from `pending`, and cuts it into rounds.
	pending []Group
	cutter  cutter
}

// rounds returns the rounds of p, which go to at most `atOnce` nodes at the same time.
func (o *Outcomes) rounds(p *Plan, atOnce int, mem *planMemory) rounds {
	if o.oneCommand {
		return rounds{senders: 1, parts: p.parts, size: 1}
	}
	parts, groups := p.parts, p.groups
	if o.cmd.onePerKey() || o.used == Serial {
		parts, groups = mem.onePartPerKey(p, o.n)
	}
	c := cutter{cmd: o.cmd, limits: o.opts.limits}
	switch {
	case o.used == Serial:
		sortByPosition(parts)
		return rounds{senders: 1, parts: parts, size: 1}
	case atOnce >= len(groups) && c.fit(groups):
		return rounds{senders: 1, parts: parts, size: len(parts)}
	default:
		return rounds{senders: min(atOnce, len(groups)), pending: groups, cutter: c}
	}
}

// single reports whether one round contains all parts. It must be called before the first round.
func (r *rounds) single() bool { return r.size > 0 && r.size >= len(r.parts) }

// done reports whether no round is left for a sender that has taken the given group.
func (r *rounds) done(taken *Group) bool { return len(r.parts)+len(r.pending)+len(taken.Parts) == 0 }

// next returns the parts of the next round of a sender, and removes them from the group that it has taken. If that
// group is empty, the sender takes another.
func (r *rounds) next(taken *Group) (round []Part) {
	if r.size > 0 {
		round, r.parts = r.parts[:r.size], r.parts[r.size:]
		return round
	}
	if len(taken.Parts) == 0 {
		*taken, r.pending = r.pending[0], r.pending[1:]
	}
	return r.cutter.pipeline(taken)
}

func sortByPosition(parts []Part) {
	slices.SortFunc(parts, func(a, b Part) int { return a.Keys[0] - b.Keys[0] })
}

// cut returns a Part that has only p.Keys[from:to].
func (p Part) cut(from, to int) Part { return Part{Slot: p.Slot, Keys: p.Keys[from:to:to]} }

// A cutter divides the keys of one node into pipelines, so that no pipeline exceeds the Limits.
type cutter struct {
	cmd    operation
	limits Limits
}

// fit reports whether each group is small enough to be sent as a single pipeline.
func (c *cutter) fit(groups []Group) bool {
	for _, g := range groups {
		keys, bytes := 0, 0
		for _, part := range g.Parts {
			keys += len(part.Keys)
			for _, i := range part.Keys {
				bytes += c.cmd.size(i)
			}
		}
		if c.limits.areExceededBy(keys, bytes) {
			return false
		}
	}
	return true
}

// areExceededBy reports whether a pipeline of that size is too large.
func (l Limits) areExceededBy(keys, bytes int) bool {
	return (l.Keys > 0 && keys > l.Keys) || (l.Bytes > 0 && bytes > l.Bytes)
}

// pipeline removes the keys for the next pipeline from the group, and returns them. It takes as many keys as fit,
// but always at least one.
func (c *cutter) pipeline(g *Group) (taken []Part) {
	keys, bytes := 0, 0
	for n, part := range g.Parts {
		for k, i := range part.Keys {
			size := c.cmd.size(i)
			if keys > 0 && c.limits.areExceededBy(keys+1, bytes+size) {
				taken, g.Parts = g.Parts[:n:n], g.Parts[n:]
				if k > 0 {
					taken = append(taken, part.cut(0, k))
					g.Parts[0] = part.cut(k, len(part.Keys))
				}
				return taken
			}
			keys, bytes = keys+1, bytes+size
		}
	}
	taken, g.Parts = g.Parts, nil
	return taken
}
