package loader

import (
	"crypto/rand"
	"hash/maphash"
	"strconv"
	"strings"
	"time"
)

var seed = maphash.MakeSeed()

// An owner is a load that others wait for.
type owner struct {
	token string
	keys  int // in its query
}

// newToken returns the token for the locks of a load. It tells other processes the number of keys.
func newToken(keys int) string { return rand.Text() + "/" + strconv.Itoa(keys) }

// setOwner records the token that a poll has found. It needs Cache.mu.
func (c *Cache) setOwner(f *flight, token string) {
	_, suffix, _ := strings.Cut(token, "/")
	keys, _ := strconv.Atoi(suffix) // 0 for an older release
	for _, w := range f.waits {
		if token != f.owner.token || w.owners == 0 {
			w.owners++
		}
	}
	f.owner = owner{token, keys}
}

// addSpares keeps the loads of other calls from failing this one. After half of its time, the call also loads a key
// without the cache, and takes whichever result comes first. It returns when to try again, or the zero time. It needs
// Cache.mu.
//
// A spare needs a reason to be quicker: the other query has keys that this call does not need, or two loads have ended
// without a value. It also needs a free permit. So a source that is slow for everybody gets few of them. Without
// LoadTimeout there are none: the query would occupy the caller, and perhaps its transaction.
func (c *call) addSpares() (again time.Time) {
	if c.deadline.IsZero() || c.opts.MaxUncached == 0 || c.opts.LoadTimeout == 0 {
		return time.Time{}
	}
	now := time.Now()
	if half := c.since.Add(c.deadline.Sub(c.since) / 2); now.Before(half) {
		return half
	}
	if c.load == nil && c.hasPermit(true) {
		needed := make(map[owner]int)
		var set uint64
		for _, w := range c.waits {
			needed[c.blocker(w.flight)]++
			set += maphash.String(seed, w.flight.key)
		}
		for _, w := range c.waits {
			if o := c.blocker(w.flight); w.twin == nil && !w.answered && o.token != "" && (needed[o] < o.keys || w.owners > 2) {
				w.twin = &wait{call: c, position: w.position, alias: w.alias, spare: true, set: set, twin: w}
				c.waits = append(c.waits, w.twin)
				c.join(w.twin)
			}
		}
	}
	return now.Add(maxPause)
}

// blocker returns the load that a flight waits for, if there is one.
func (c *Cache) blocker(f *flight) owner {
	switch {
	case f.state != unclaimed:
		return f.owner
	case c.crowded(f):
		return c.queue.running[f.row()][0].owner
	default:
		return owner{}
	}
}
