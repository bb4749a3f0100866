package jsonloss

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// The elements of a list have no names. An element is the same after a change if its text is unchanged, or if its identity is
// unchanged and unique in both lists. If an element with extras is gone and another one is new, it may have been edited or
// replaced. Both guesses can be wrong, so the merge fails, unless the list is used as a queue.

// A list is an array before and after a change.
type list struct {
	old, changed []*node
	extras       []*extras // for each old element, or nil
	origins      []int     // for each changed element, its old position or -1
}

func (m *merger) mergeList(x *extras, changed *node) string {
	if x.old == nil {
		m.failed = true
		return changed.text
	}
	l := list{x.old.children, changed.children, make([]*extras, len(x.old.children)), slices.Repeat([]int{-1}, len(changed.children))}
	idName := ""
	for _, y := range x.inner {
		i, _ := strconv.Atoi(y.name)
		l.extras[i], idName = y, y.idName
	}
	l.matchIdentities(idName)
	if !l.matchTexts() || !l.isClear(idName) {
		m.failed = true
		return changed.text
	}
	var parts []string
	for j, element := range l.changed {
		var y *extras
		if i := l.origins[j]; i >= 0 {
			y, l.extras[i] = l.extras[i], nil
			m.origins[element] = l.old[i]
		}
		parts = append(parts, m.merge(y, element))
	}
	for _, y := range l.extras {
		if y != nil {
			m.remove(y)
		}
	}
	for _, element := range x.unknown {
		parts = append(parts, element.text)
	}
	return changed.with(parts)
}

// idNameOf returns the name of the member that identifies an object: "id" in any case, or else the first name. The names come
// from the type if possible, because the text can omit members.
func idNameOf(s *shape, old *node) string {
	var names []string
	if s.kind == reflect.Struct && !s.writesItself {
		for i := range s.members {
			names = append(names, s.members[i].jsonName)
		}
	} else if s.kind != reflect.Map && old.isObject() {
		for _, child := range old.children {
			names = append(names, child.name)
		}
	}
	if names == nil {
		return ""
	}
	return names[max(0, slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, "id") }))]
}

// identity returns the text of the member that identifies n, or "". Zero identifies nothing. Nor does a number such as a
// quantity, so a number needs a name like "UserID".
func (n *node) identity(idName string) string {
	if !n.isObject() {
		return ""
	}
	i := slices.IndexFunc(n.children, func(child *node) bool { return strings.EqualFold(child.name, idName) })
	if i < 0 {
		return ""
	}
	text := n.children[i].text
	canIdentify := text[0] == '"' || strings.HasSuffix(strings.ToLower(idName), "id")
	if !canIdentify || slices.Contains([]string{`""`, "0", "null", "false", "true"}, text) {
		return ""
	}
	return text
}

func positionsBy(elements []*node, key func(*node) string) map[string][]int {
	positions := make(map[string][]int, len(elements))
	for i, element := range elements {
		k := key(element)
		positions[k] = append(positions[k], i)
	}
	return positions
}

func (l list) matchIdentities(idName string) {
	identity := func(n *node) string { return n.identity(idName) }
	before := positionsBy(l.old, identity)
	for id, now := range positionsBy(l.changed, identity) {
		if id != "" && len(now) == 1 && len(before[id]) == 1 {
			l.origins[now[0]] = before[id][0]
		}
	}
}

// matchTexts matches the unchanged elements. If it matters which of several equal ones is which, they must keep their positions.
func (l list) matchTexts() (ok bool) {
	text := func(n *node) string { return n.text }
	before := positionsBy(l.old, text)
	for text, now := range positionsBy(l.changed, text) {
		was := before[text]
		if was == nil {
			continue
		}
		hasNewTwin := len(now) > len(was) && l.extras[was[0]] != nil
		now = now[:min(len(now), len(was))]
		if (hasNewTwin || !l.areInterchangeable(was)) && !slices.Equal(now, was) {
			return false
		}
		for n, j := range now {
			l.origins[j] = was[n]
		}
	}
	return true
}

// areInterchangeable reports whether elements with the same old text also have the same extras.
func (l list) areInterchangeable(positions []int) bool {
	first := l.extras[positions[0]]
	return !slices.ContainsFunc(positions, func(i int) bool {
		x := l.extras[i]
		return (x == nil) != (first == nil) || x != nil && x.stored.text != first.stored.text
	})
}

// isClear reports whether no new element can be an edit of a missing one that has extras. In a queue, elements leave at one end,
// and elements with other identities arrive at the other end.
func (l list) isClear(idName string) bool {
	var kept, added, lost []int // the old, new and old positions
	stays, addedIDs := make([]bool, len(l.old)), make(map[string]bool)
	first, last := -1, -1 // the new positions of the kept elements
	for j, i := range l.origins {
		if i >= 0 {
			if first < 0 {
				first = j
			}
			kept, stays[i], last = append(kept, i), true, j
		} else if l.changed[j].text != "null" {
			added, addedIDs[l.changed[j].identity(idName)] = append(added, j), true
		}
	}
	for i, x := range l.extras {
		if x != nil && !stays[i] {
			lost = append(lost, i)
		}
	}
	if lost == nil || added == nil {
		return true
	}
	mayBeEdited := func(i int) bool {
		id := l.old[i].identity(idName)
		return id == "" || addedIDs[id]
	}
	if kept == nil || !slices.IsSorted(kept) || slices.ContainsFunc(lost, mayBeEdited) {
		return false
	}
	return slices.Max(lost) < kept[0] && added[0] > last || lost[0] > slices.Max(kept) && slices.Max(added) < first
}
