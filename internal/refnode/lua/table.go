package lua

import (
	"iter"
	"math"
)

// A Table is a Lua table. Its methods ignore the metatable.
//
// A Table has the same internal layout as in Lua 5.1, because scripts can observe the layout: it determines
// the order of `pairs`, the text of cjson.encode, and the length of a list with holes.
type Table struct {
	object
	Meta     *Table
	ReadOnly bool // if true, Set raises an error

	state   *State
	array   []Value // the values of the keys 1 to len(array)
	entries []entry // all other keys; the length is 0 or a power of two
	free    int     // entries[free:] are all in use; the search for an unused entry goes down from free-1
}

// NewTable returns an empty table. It reserves space for the given number of list elements and for the given number of
// other keys.
func (s *State) NewTable(elements, keys int) *Table {
	t := &Table{object: s.newObject(), state: s}
	t.resize(elements, keys)
	return t
}

// NewList returns a table with the given elements.
func (s *State) NewList(values []Value) *Table {
	t := s.NewTable(len(values), 0)
	copy(t.array, values)
	return t
}

// Get returns the value of a key, or nil.
func (t *Table) Get(key Value) Value {
	if place := t.find(key); place != nil {
		return *place
	}
	return nil
}

// At returns the element with the index i, or nil.
func (t *Table) At(i int) Value {
	if i >= 1 && i <= len(t.array) {
		return t.array[i-1]
	}
	return t.Get(float64(i))
}

// Set sets the value of a key.
func (t *Table) Set(key, value Value) {
	t.requireWritable()
	if key == nil {
		t.state.fail("table index is nil")
	}
	if f, ok := key.(float64); ok && math.IsNaN(f) {
		t.state.fail("table index is NaN")
	}
	t.put(key, value)
}

// SetAt sets the element with the index i.
func (t *Table) SetAt(i int, value Value) {
	t.state.Step(1)
	t.Set(float64(i), value)
}

func (t *Table) requireWritable() {
	if t.ReadOnly {
		t.state.fail("Attempt to modify a readonly table")
	}
}

// Freeze makes t and all tables that it refers to read-only.
func (t *Table) Freeze() {
	if t == nil || t.ReadOnly {
		return
	}
	t.ReadOnly = true
	t.Meta.Freeze()
	for _, v := range t.All() {
		if inner, ok := v.(*Table); ok {
			inner.Freeze()
		}
	}
}

// Len implements Lua's # operator. It returns an index n such that element n+1 is nil.
func (t *Table) Len() int {
	present, absent := 0, len(t.array)
	if absent == 0 || t.array[absent-1] != nil {
		for present, absent = absent, absent+1; t.At(absent) != nil; present, absent = absent, 2*absent {
			if absent >= 1<<30 {
				return t.countElements()
			}
		}
	}
	for absent-present > 1 {
		if middle := present + (absent-present)/2; t.At(middle) == nil {
			absent = middle
		} else {
			present = middle
		}
	}
	return present
}

func (t *Table) countElements() (n int) {
	for t.At(n+1) != nil {
		t.state.Step(1)
		n++
	}
	return n
}

// All returns the keys and values in the same order as the Lua function `pairs`.
func (t *Table) All() iter.Seq2[Value, Value] {
	return func(yield func(Value, Value) bool) {
		key, value, next := t.scan(0)
		for key != nil && yield(key, value) {
			key, value, next = t.scan(next)
		}
	}
}

// scan returns the first key-value pair at or after the given position, and the position for the next call. The key
// is nil at the end of the table. A scan visits t.array first, and then t.entries.
func (t *Table) scan(from int) (key, value Value, next int) {
	for i := from; i < len(t.array)+len(t.entries); i++ {
		t.state.Step(1)
		if i >= len(t.array) {
			if e := &t.entries[i-len(t.array)]; e.value != nil {
				return e.key, e.value, i + 1
			}
		} else if t.array[i] != nil {
			return float64(i + 1), t.array[i], i + 1
		}
	}
	return nil, nil, 0
}

// positionAfter returns the position that follows the given key. Pass it to the method `scan` to get the next key.
func (t *Table) positionAfter(key Value) int {
	if i := listIndex(key); key == nil || (i > 0 && i <= len(t.array)) {
		return i
	}
	i := t.findEntry(key)
	if i == none {
		t.state.fail("invalid key to 'next'")
	}
	return len(t.array) + i + 1
}

// Count returns the number of keys.
func (t *Table) Count() (n int) {
	for range t.All() {
		n++
	}
	return n
}
