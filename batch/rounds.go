package batch

import "slices"

// rounds divides the requests of a call into groups, called rounds. All requests of a round are sent
// together. The next round starts when all replies have arrived.
type rounds struct {
	parts []Part // parts that are not sent yet
	size  int    // number of parts in each round

	// The fields below are used only if the field `size` is 0. The rounds then come from the groups in the field
	// `current`, not from the field `parts`. For each round, the cutter takes one pipeline from each of these groups.
	cutter  cutter
	current []Group
	pending []Group // groups that must wait until all keys of the groups in `current` have been sent
	atOnce  int     // maximum number of groups in the field `current`
}

func (o *Outcomes) rounds(p *Plan) rounds {
	if o.oneCommand {
		return rounds{parts: p.parts, size: 1}
	}
	parts, groups := p.parts, p.groups
	if o.cmd.onePerKey() || o.used == Serial {
		parts, groups = onePartPerKey(p)
	}
	c := cutter{cmd: o.cmd, limits: o.opts.limits}
	atOnce := c.limits.nodes(o.used, len(groups))
	switch {
	case o.used == Serial:
		slices.SortFunc(parts, func(a, b Part) int { return a.Keys[0] - b.Keys[0] })
		return rounds{parts: parts, size: 1}
	case atOnce >= len(groups) && c.fit(groups):
		return rounds{parts: parts, size: len(parts)}
	default:
		return rounds{cutter: c, pending: groups, atOnce: atOnce}
	}
}

func (r *rounds) done() bool { return len(r.parts)+len(r.current)+len(r.pending) == 0 }

// single reports whether one round contains all parts. It must be called before the first round.
func (r *rounds) single() bool { return r.size > 0 && r.size >= len(r.parts) }

// next returns the parts of the next round.
func (r *rounds) next() (round []Part) {
	if r.size > 0 {
		round, r.parts = r.parts[:r.size], r.parts[r.size:]
		return round
	}
	if len(r.current) == 0 {
		n := min(r.atOnce, len(r.pending))
		r.current, r.pending = slices.Clone(r.pending[:n]), r.pending[n:]
	}
	for i := range r.current {
		round = append(round, r.cutter.pipeline(&r.current[i])...)
	}
	r.current = slices.DeleteFunc(r.current, func(g Group) bool { return len(g.Parts) == 0 })
	return round
}

// onePartPerKey returns the parts and groups of p, but with a part for each key.
func onePartPerKey(p *Plan) ([]Part, []Group) {
	parts := make([]Part, 0, p.keys)
	groups := make([]Group, len(p.groups))
	for i, g := range p.groups {
		first := len(parts)
		for _, part := range g.Parts {
			for k := range part.Keys {
				parts = append(parts, part.cut(k, k+1))
			}
		}
		groups[i] = Group{Addr: g.Addr, Parts: parts[first:]}
	}
	return parts, groups
}

// cut returns a Part that has only p.Keys[from:to].
func (p Part) cut(from, to int) Part { return Part{Slot: p.Slot, Keys: p.Keys[from:to:to]} }

// A cutter divides the keys of one node into pipelines, so that no pipeline exceeds the Limits.
type cutter struct {
	cmd    command
	limits Limits
}

// fit reports whether each group is small enough to be sent as a single pipeline.
func (c *cutter) fit(groups []Group) bool {
	for _, g := range groups {
		if c.limits.Keys > 0 && g.Keys() > c.limits.Keys {
			return false
		}
		if c.limits.Bytes > 0 && c.size(g) > c.limits.Bytes {
			return false
		}
	}
	return true
}

func (c *cutter) size(g Group) (n int) {
	for _, part := range g.Parts {
		for _, i := range part.Keys {
			n += c.cmd.size(i)
		}
	}
	return n
}

// pipeline removes the keys for the next pipeline from the group, and returns them. It takes as many keys as fit,
// but always at least one.
func (c *cutter) pipeline(g *Group) (taken []Part) {
	keys, bytes := 0, 0
	for n, part := range g.Parts {
		for k, i := range part.Keys {
			size := c.cmd.size(i)
			full := c.limits.Keys > 0 && keys == c.limits.Keys || c.limits.Bytes > 0 && bytes+size > c.limits.Bytes
			if full && keys > 0 {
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
