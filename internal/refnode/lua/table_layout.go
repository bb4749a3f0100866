package lua

import (
	"math"
	"math/bits"
	"slices"
)

// An entry holds a key and its value in the hash part of a table.
//
// The index that a key hashes to is called its home position. Keys with the same home position are linked in a
// chain. Deleting a key only sets its value to nil and leaves the key in the chain. This lets a script delete keys
// while it iterates over the table.
type entry struct {
	key, value Value
	next       int // index of the next entry in the chain; the constant `none` ends the chain
}

const (
	none         = -1
	maxArrayBits = 26
)

// listIndex converts key to an index into the array part of a table. It returns 0 if key cannot be such an
// index.
func listIndex(key Value) int {
	if f, ok := key.(float64); ok && f >= 1 && f <= 1<<maxArrayBits && f == float64(int(f)) {
		return int(f)
	}
	return 0
}

// home returns the index of the entry at which the search for a key begins.
func (t *Table) home(key Value) int {
	mask := uint32(len(t.entries) - 1)
	switch key := key.(type) {
	case string:
		t.state.Step(len(key) / 8)
		hash := uint32(len(key))
		for i := len(key) - 1; i >= 0; i-- {
			hash ^= hash<<5 + hash>>2 + uint32(key[i])
		}
		return int(hash & mask)
	case float64:
		if b := math.Float64bits(key); key != 0 {
			return int((uint32(b) + uint32(b>>32)) % (mask | 1))
		}
	case bool:
		if key {
			return int(1 & mask)
		}
	case addressed:
		return int(key.address() % (mask | 1))
	}
	return 0
}

func (t *Table) findEntry(key Value) int {
	if len(t.entries) == 0 || key == nil {
		return none
	}
	i := t.home(key)
	for i != none && t.entries[i].key != key {
		t.state.Step(1)
		i = t.entries[i].next
	}
	return i
}

// find returns a pointer to the key's value, or nil.
func (t *Table) find(key Value) *Value {
	if i := listIndex(key); i > 0 && i <= len(t.array) {
		return &t.array[i-1]
	}
	if i := t.findEntry(key); i != none {
		return &t.entries[i].value
	}
	return nil
}

func (t *Table) put(key, value Value) {
	if place := t.find(key); place != nil {
		*place = value
	} else if !t.insert(key, value) {
		t.resize(t.sizesWith(key))
		t.put(key, value)
	}
}

// insert adds a new key to the hash part of the table. It returns false if the hash part is full.
func (t *Table) insert(key, value Value) bool {
	if len(t.entries) == 0 {
		return false
	}
	home := t.home(key)
	first := &t.entries[home]
	if first.value == nil {
		first.key, first.value = key, value
		return true
	}
	for t.free > 0 && t.entries[t.free-1].key != nil {
		t.free--
	}
	if t.free == 0 {
		return false
	}
	spare, before := t.free-1, t.home(first.key)
	if before == home {
		t.entries[spare], first.next = entry{key, value, first.next}, spare
		return true
	}
	// The new key's home position is occupied by an entry of another chain. Move that entry to the spare position.
	for t.entries[before].next != home {
		before = t.entries[before].next
	}
	t.entries[before].next = spare
	t.entries[spare], *first = *first, entry{key, value, none}
	return true
}

// sizesWith returns the sizes for the array part and the hash part, with room for the added key. The array is made
// as large as possible, with two conditions: its size is a power of two, and it is more than half full.
func (t *Table) sizesWith(added Value) (elements, keys int) {
	var byBits [maxArrayBits + 1]int
	total := 0
	count := func(key Value) {
		total++
		if i := listIndex(key); i > 0 {
			byBits[bits.Len(uint(i-1))]++
		}
	}
	count(added)
	for key := range t.All() {
		count(key)
	}
	keys, used := total, 0
	for b, n := range byBits {
		if used += n; used > 1<<b/2 {
			elements, keys = 1<<b, total-used
		}
	}
	return elements, keys
}

// resize changes the sizes of the array part and the hash part.
//
// The script can be aborted in the middle of a resize. To keep t valid in that case, resize fills a temporary table
// and changes t only at the end.
func (t *Table) resize(elements, keys int) {
	if keys > 0 {
		keys = 1 << bits.Len(uint(keys-1))
	}
	t.state.Allocate((elements + 2*keys) * valueSize)
	next := Table{state: t.state, array: make([]Value, elements), entries: make([]entry, keys), free: keys}
	for i := range next.entries {
		next.entries[i].next = none
	}
	for i := copy(next.array, t.array); i < len(t.array); i++ {
		if t.array[i] != nil {
			next.put(float64(i+1), t.array[i])
		}
	}
	for _, e := range slices.Backward(t.entries) {
		t.state.Step(1)
		if e.value != nil {
			next.put(e.key, e.value)
		}
	}
	t.array, t.entries, t.free = next.array, next.entries, next.free
}

// constructorSize returns the size that Lua reserves for a table constructor, such as {1, 2, 3}, with n elements. Lua
// stores this size with only four significant bits, and rounds up. For example, 17 becomes 18.
func constructorSize(n int) int {
	unit := 1 << max(0, bits.Len(uint(n))-4)
	return (n + unit - 1) / unit * unit
}
