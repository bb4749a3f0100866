package slotmap

import (
	"iter"

	"github.com/slotmesh/slotmesh/internal/shared/private"
)

// internals has the functions that only our own packages call, through private.Of.
type internals struct{}

type door = private.Door[internals]

// Only other packages use the door, which the linter cannot see.
func _(m *Map, c *Cache) (_, _ internals) { return private.Of(m.door), private.Of(c.door) }

// MovedAll is [Cache.Moved] for several replies, and returns the number of changed slots. Each subscriber gets one call
// for all changes. If several replies name the same slot, only the first is used.
func (internals) MovedAll(c *Cache, replies []moved, from *Map) int { return c.movedAll(replies, from) }

// RecentlyMoved returns the slots that got a MOVED reply in the last 30 s. Some nodes may not know yet that these slots
// have moved, and may still report the old master.
func (internals) RecentlyMoved(c *Cache) map[uint16]bool { return c.recentlyMoved() }

// WithMasters returns a copy of m in which the given slots have the given masters. The zero Node leaves a slot unserved.
func (internals) WithMasters(m *Map, masters iter.Seq2[uint16, Node]) *Map {
	d := m.draft()
	for slot, master := range masters {
		if master.Addr == "" {
			d.m.index[slot] = 0
		} else {
			d.assign(slot, master)
		}
	}
	return d.build()
}
