package jsonloss

import (
	"slices"
	"strconv"
)

// The elements of a list have no names, so only their texts show what has become of them. Unknown members at a wrong element are
// worse than an error. So only two kinds of change are accepted: elements were edited in place or appended, or unchanged elements
// have kept their order while others were removed or inserted.

// A list is an array before and after a change.
type list struct {
	old, changed []*node
	extras       []*extras // for each old element, or nil
}

func (m *merger) mergeList(x *extras, changed *node) string {
	if x.old == nil {
		m.failed = true
		return changed.text
	}
	l := list{x.old.children, changed.children, make([]*extras, len(x.old.children))}
	for _, y := range x.inner {
		i, _ := strconv.Atoi(y.name)
		l.extras[i] = y
	}
	origins, ok := l.inPlace()
	if !ok {
		origins, ok = l.inOrder()
	}
	if !ok {
		m.failed = true
		return changed.text
	}
	var parts []string
	for j, element := range l.changed {
		var y *extras
		if i, stays := origins[j]; stays {
			y, l.extras[i] = l.extras[i], nil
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

// inPlace maps each new position to the same old one, if each element with extras is unchanged or clearly edited.
func (l list) inPlace() (origins map[int]int, ok bool) {
	if len(l.changed) < len(l.old) {
		return nil, false
	}
	type fact struct{ name, text string }
	origins = make(map[int]int, len(l.old))
	var edited []int
	left := make(map[string]int)   // the edited elements by their old text
	owners := make(map[fact][]int) // and by their old members
	for i, old := range l.old {
		origins[i] = i
		if old.text == l.changed[i].text {
			continue
		}
		edited = append(edited, i)
		left[old.text] = i
		for _, child := range old.children {
			owners[fact{child.name, child.text}] = append(owners[fact{child.name, child.text}], i)
		}
	}
	if !slices.ContainsFunc(edited, func(i int) bool { return l.extras[i] != nil }) {
		return origins, true
	}
	for j, element := range l.changed {
		if _, hasMoved := left[element.text]; hasMoved && (j >= len(l.old) || l.old[j].text != element.text) {
			return nil, false
		}
	}
	for _, i := range edited {
		element, before := l.changed[i], l.old[i].byName()
		if l.extras[i] != nil && element.text != "null" && !resembles(l.old[i], element) {
			return nil, false
		}
		// An element that was moved and edited has taken its members from another one.
		own := common(l.old[i], element)
		for _, child := range element.children {
			if was := before[child.name]; was != nil && was.text == child.text {
				continue
			}
			if slices.ContainsFunc(owners[fact{child.name, child.text}], func(k int) bool { return common(l.old[k], element) >= own }) {
				return nil, false
			}
		}
	}
	for _, element := range l.changed[len(l.old):] {
		if slices.ContainsFunc(edited, func(i int) bool { return common(l.old[i], element) >= max(1, common(l.old[i], l.changed[i])) }) {
			return nil, false
		}
	}
	return origins, true
}

// inOrder maps the new positions of the unchanged elements to their old ones. The other elements with extras must clearly be gone.
func (l list) inOrder() (origins map[int]int, ok bool) {
	positions, counts := make(map[string][]int), make(map[string]int)
	for i, old := range l.old {
		positions[old.text] = append(positions[old.text], i)
	}
	for _, element := range l.changed {
		counts[element.text]++
	}
	for text, equal := range positions {
		if n := counts[text]; n != 0 && n != len(equal) && !l.areInterchangeable(equal) {
			return nil, false
		}
	}
	origins = make(map[int]int)
	type insertion struct {
		*node
		after int // the old position of the last unchanged element before it
	}
	var inserted []insertion
	stays, last := make([]bool, len(l.old)), -1
	for j, element := range l.changed {
		candidates := positions[element.text]
		if len(candidates) == 0 {
			inserted = append(inserted, insertion{element, last})
			continue
		}
		n, _ := slices.BinarySearch(candidates, last+1)
		if n == len(candidates) {
			return nil, false
		}
		last, positions[element.text] = candidates[n], candidates[n+1:]
		origins[j], stays[last] = last, true
	}
	last = -1
	for i, old := range l.old {
		if stays[i] {
			last = i
		} else if l.extras[i] != nil && slices.ContainsFunc(inserted, func(n insertion) bool { return n.after == last || resembles(old, n.node) }) {
			return nil, false
		}
	}
	return origins, true
}

// areInterchangeable reports whether elements with the same old text also have the same extras.
func (l list) areInterchangeable(positions []int) bool {
	first := l.extras[positions[0]]
	return !slices.ContainsFunc(positions, func(i int) bool {
		x := l.extras[i]
		return (x == nil) != (first == nil) || x != nil && x.stored.text != first.stored.text
	})
}

// resembles reports whether one value can be an edit of the other: they differ in one member, or in at most half of them.
func resembles(a, b *node) bool {
	n := max(len(a.children), len(b.children))
	return a.text[0] == b.text[0] && n-common(a, b) <= max(1, n/2)
}

// common returns the number of equal members.
func common(a, b *node) (n int) {
	var others map[string]*node // needed only if the names are in different positions
	for i, child := range a.children {
		var other *node
		if i < len(b.children) && b.children[i].name == child.name {
			other = b.children[i]
		} else {
			if others == nil {
				others = b.byName()
			}
			other = others[child.name]
		}
		if other != nil && other.text == child.text {
			n++
		}
	}
	return n
}
