package plan

import "slices"

// A Group is the writes of a pipeline that are connected by shared keys. It has their positions, in order.
type Group []int

// Replays returns the groups that must be sent again as a whole, including the writes that have their replies, because a lost write
// needs one of those: see Uses.Precede. It changes these commands to lost ones that are repeated, for OutOfOrder.
//
// It leaves out a group that cannot run twice, or that would then break the order. OutOfOrder fails its dependent writes.
func Replays(cmds []Attempted) []Group {
	if !slices.ContainsFunc(cmds, func(c Attempted) bool { return c.Repeats && c.Depends && !c.Resumes }) {
		return nil
	}
	groups := slices.DeleteFunc(groupsOf(cmds), func(g Group) bool { return !g.needsReplay(cmds) })
	trial := slices.Clone(cmds)
	for _, g := range groups {
		g.repeat(trial)
	}
	fails := OutOfOrder(trial)
	groups = slices.DeleteFunc(groups, func(g Group) bool { return slices.ContainsFunc(g, func(i int) bool { return fails[i] }) })
	for _, g := range groups {
		g.repeat(cmds)
	}
	return groups
}

// needsReplay reports whether g must and may be sent again as a whole.
func (g Group) needsReplay(cmds []Attempted) (needs bool) {
	var done Uses
	for _, i := range g {
		switch c := cmds[i]; {
		case c.Ran && c.MayReplay:
			done.Add(c.Use)
		case c.Repeats:
			needs = needs || (!c.Resumes && done.Precede(c.Use))
		default:
			return false
		}
	}
	return needs && cmds[g[len(g)-1]].Repeats
}

func (g Group) repeat(cmds []Attempted) {
	for _, i := range g {
		cmds[i] = Attempted{Use: cmds[i].Use, Lost: true, Repeats: true, Resumes: true}
	}
}

// groupsOf divides the writes that may have run into groups.
func groupsOf(cmds []Attempted) (groups []Group) {
	counts := func(c Attempted) bool { return c.Writes && (c.Ran || c.Lost) }
	allConnected := slices.ContainsFunc(cmds, func(c Attempted) bool { return counts(c) && c.AllKeys })
	byKey, seen := make(map[string][]int), make([]bool, len(cmds))
	keysOf := func(i int) []string {
		if allConnected {
			return []string{""}
		}
		return cmds[i].Keys
	}
	for i, c := range cmds {
		seen[i] = !counts(c)
		for _, key := range keysOf(i) {
			byKey[key] = append(byKey[key], i)
		}
	}
	for first := range cmds {
		if seen[first] {
			continue
		}
		g := Group{first}
		seen[first] = true
		for n := 0; n < len(g); n++ {
			for _, key := range keysOf(g[n]) {
				for _, other := range byKey[key] {
					if !seen[other] {
						g, seen[other] = append(g, other), true
					}
				}
				delete(byKey, key)
			}
		}
		slices.Sort(g)
		groups = append(groups, g)
	}
	return groups
}
