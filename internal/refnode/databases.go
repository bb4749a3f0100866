package refnode

import (
	"cmp"
	"iter"
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode/engine"
)

// database returns the database with the given number. A database is created when it is first used, because the index
// of its slots is large.
func (n *Node) database(id int) *keyspace {
	if n.keys.id == id {
		return n.keys
	}
	i, found := slices.BinarySearchFunc(n.databases, id, func(k *keyspace, id int) int { return cmp.Compare(k.id, id) })
	if !found {
		k := n.newKeyspace(id, n.keys.data.Sibling())
		k.lazy = n.keys.lazy
		n.databases = slices.Insert(slices.Clip(n.databases), i, k) // a copy, because eachDatabase may be running
	}
	return n.databases[i]
}

func (n *Node) newKeyspace(id int, data *engine.Engine) *keyspace {
	return &keyspace{
		id: id, data: data, deadlines: newDeadlines(), tracking: n.tracking,
		watchers: map[string]map[*session]struct{}{}, expiredLocally: map[string]struct{}{},
		onExpire: n.keyExpired, onChange: n.keyChanged, onFieldsExpire: n.expireFields,
	}
}

// inDatabase calls f while n.keys is the database with the given number.
func (n *Node) inDatabase(id int, f func()) {
	selected := n.keys
	n.keys = n.database(id)
	f()
	n.keys = selected
}

// eachDatabase iterates over the databases that have been used. During each step, n.keys is that database.
func (n *Node) eachDatabase() iter.Seq[*keyspace] {
	return func(yield func(*keyspace) bool) {
		selected := n.keys
		for _, n.keys = range n.databases {
			if !yield(n.keys) {
				break
			}
		}
		n.keys = selected
	}
}

// totals has sums over all databases.
type totals struct {
	keys           int
	bytes, changes int64
}

func (n *Node) totals() (t totals) {
	for _, k := range n.databases {
		t = totals{t.keys + k.count, t.bytes + k.data.TotalSize(), t.changes + k.changes}
	}
	return t
}

// flushAll removes the keys of all databases.
func (n *Node) flushAll() {
	n.tracking.noteFlush()
	for _, k := range n.databases {
		k.clear()
	}
}
