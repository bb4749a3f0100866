package loader

import (
	"cmp"
	"log/slog"
)

// The codec can refuse a row because it would come back changed. Such a row has no text, so the cache cannot store it, and
// other calls cannot get a copy. Each call then loads it for itself.
//
// A lock would only make these calls take turns, in all processes. So a Cache remembers the keys, and loads them without the
// cache until the codec accepts their rows.

// maxUnencodable limits the keys that a Cache remembers. A forgotten key costs one more load with a lock.
const maxUnencodable = 1000

// noteEncoding records whether the codec has accepted the row of a key. It needs Cache.mu.
func (c *Cache) noteEncoding(key string, row Row) {
	if row.Unencoded == nil {
		delete(c.unencodable, key)
		return
	}
	if _, known := c.unencodable[key]; !known && len(c.unencodable) >= maxUnencodable {
		clear(c.unencodable)
	}
	c.unencodable[key] = row.Refusal
}

// reportRefusals counts the rows that the codec has refused, and logs each reason once. A reason names only types and fields,
// so there are few.
func (c *Cache) reportRefusals(rows []Row) {
	for _, row := range rows {
		if row.Unencoded == nil {
			continue
		}
		c.counters.mistakes.Add(1)
		problem := row.Refusal.Error()
		if _, logged := c.refusals.LoadOrStore(problem, true); !logged {
			cmp.Or(c.opts.Logger, slog.Default()).Warn("slotmesh: loader cannot cache a row", "problem", problem)
		}
	}
}
