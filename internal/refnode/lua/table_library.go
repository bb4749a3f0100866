package lua

func (s *State) openTable() {
	s.Globals.Set("table", s.NewLibrary(map[string]Native{
		"concat":   tableConcat,
		"foreach":  tableForEach,
		"foreachi": tableForEachElement,
		"getn":     func(c Call) []Value { return Values(float64(c.table(1).Len())) },
		"insert":   tableInsert,
		"maxn":     tableMaxIndex,
		"remove":   tableRemove,
		"setn":     func(c Call) []Value { c.table(1); c.Fail("'setn' is obsolete"); return nil },
		"sort":     tableSort,
	}))
}

func tableConcat(c Call) []Value {
	separator, t := c.textOr(2, ""), c.table(1)
	var out []byte
	for i, last := c.IntOr(3, 1), c.IntOr(4, t.Len()); i <= last; i++ {
		text, ok := ToString(t.At(i))
		if !ok {
			c.Fail("invalid value (%s) at index %d in table for 'concat'", TypeName(t.At(i)), i)
		}
		out = c.Append(out, text)
		if i < last {
			out = c.Append(out, separator)
		}
	}
	return Values(string(out))
}

func tableForEach(c Call) []Value {
	t, visit := c.table(1), c.function(2)
	for key, value := range t.All() {
		if result := First(c.Call(visit, key, value)); result != nil {
			return Values(result)
		}
	}
	return nil
}

func tableForEachElement(c Call) []Value {
	t, visit := c.table(1), c.function(2)
	for i := range t.Len() {
		if result := First(c.Call(visit, float64(i+1), t.At(i+1))); result != nil {
			return Values(result)
		}
	}
	return nil
}

func tableInsert(c Call) []Value {
	t := c.table(1)
	switch len(c.Args) {
	case 2:
		t.SetAt(t.Len()+1, c.Arg(2))
	case 3:
		position := c.Int(2)
		for i := t.Len(); i >= position; i-- {
			t.SetAt(i+1, t.At(i))
		}
		t.SetAt(position, c.Arg(3))
	default:
		c.Fail("wrong number of arguments to 'insert'")
	}
	return nil
}

func tableMaxIndex(c Call) []Value {
	greatest := 0.0
	for key := range c.table(1).All() {
		index, _ := key.(float64)
		greatest = max(greatest, index)
	}
	return Values(greatest)
}

func tableRemove(c Call) []Value {
	t := c.table(1)
	last := t.Len()
	position := c.IntOr(2, last)
	if position < 1 || position > last {
		return nil
	}
	removed := t.At(position)
	for i := position; i < last; i++ {
		t.SetAt(i, t.At(i+1))
	}
	t.SetAt(last, nil)
	return Values(removed)
}

// A sorter implements table.sort with the same algorithm as Lua: a quicksort whose pivot is the median of three
// elements. The algorithm must be the same so that equal elements end up in the same order as in Lua.
type sorter struct {
	call  Call
	list  *Table
	order *Function // nil for the operator <
}

func tableSort(c Call) []Value {
	s := sorter{call: c, list: c.table(1)}
	if c.Arg(2) != nil {
		s.order = c.function(2)
	}
	s.sort(1, s.list.Len())
	return nil
}

func (s sorter) less(a, b Value) bool {
	if s.order != nil {
		return IsTrue(First(s.call.Call(s.order, a, b)))
	}
	s.call.Step(1)
	return s.call.less(a, b, false)
}

func (s sorter) swap(i, j int) {
	a, b := s.list.At(i), s.list.At(j)
	s.list.SetAt(i, b)
	s.list.SetAt(j, a)
}

func (s sorter) sortPair(i, j int) (swapped bool) {
	if swapped = s.less(s.list.At(j), s.list.At(i)); swapped {
		s.swap(i, j)
	}
	return swapped
}

func (s sorter) sort(first, last int) {
	for first < last {
		s.sortPair(first, last)
		middle := (first + last) / 2
		if middle > first && !s.sortPair(first, middle) {
			s.sortPair(middle, last)
		}
		if last-first <= 2 {
			return
		}
		// Recurse only into the smaller part, and let the loop sort the larger part. This keeps the recursion depth
		// logarithmic.
		if split := s.partition(first, middle, last); split-first < last-split {
			s.sort(first, split-1)
			first = split + 1
		} else {
			s.sort(split+1, last)
			last = split - 1
		}
	}
}

// partition partitions the range first..last as in quicksort. The pivot is the element at index `middle`.
// The result is the final index of the pivot.
func (s sorter) partition(first, middle, last int) int {
	pivot := s.list.At(middle)
	s.swap(middle, last-1)
	for up, down := first+1, last-2; ; up, down = up+1, down-1 {
		for ; s.less(s.list.At(up), pivot); up++ {
			s.requireInside(up <= last)
		}
		for ; s.less(pivot, s.list.At(down)); down-- {
			s.requireInside(down >= first)
		}
		if down < up {
			s.swap(last-1, up)
			return up
		}
		s.swap(up, down)
	}
}

func (s sorter) requireInside(inside bool) {
	if !inside {
		s.call.Fail("invalid order function for sorting")
	}
}
