package refnode

import (
	"container/heap"
	"strings"
	"time"
)

// deadlines contains the expiry times of all keys that have one.
type deadlines struct {
	byKey  map[string]*deadline
	byTime deadlineHeap
}

type deadline struct {
	key   string
	at    time.Time
	index int // position in the heap `byTime`
}

func newDeadlines() *deadlines { return &deadlines{byKey: map[string]*deadline{}} }

// set changes the expiry time of a key. The zero Time removes the expiry.
func (d *deadlines) set(key string, at time.Time) {
	known, ok := d.byKey[key]
	switch {
	case ok && at.IsZero():
		heap.Remove(&d.byTime, known.index)
		delete(d.byKey, key)
	case ok:
		known.at = at
		heap.Fix(&d.byTime, known.index)
	case !at.IsZero():
		key = strings.Clone(key) // without the copy, the key would keep its whole request in memory
		known = &deadline{key: key, at: at}
		d.byKey[key] = known
		heap.Push(&d.byTime, known)
	}
}

// due returns a key that has expired by the given time. It returns false if there is none.
func (d *deadlines) due(now time.Time) (key string, ok bool) {
	if len(d.byTime) == 0 || d.byTime[0].at.After(now) {
		return "", false
	}
	return d.byTime[0].key, true
}

// deadlineHeap is a heap with the earliest expiry time first.
type deadlineHeap []*deadline

func (h deadlineHeap) Len() int           { return len(h) }
func (h deadlineHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h deadlineHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *deadlineHeap) Push(x any) {
	d := x.(*deadline)
	d.index = len(*h)
	*h = append(*h, d)
}

func (h *deadlineHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return d
}

// expireFields removes the expired fields of a hash, and returns the time at which the key must be checked again.
//
// A node that uses the cluster bus removes nothing while it is a replica, or while a manual failover pauses its
// writes. The same rule applies to expired keys: see replicateExpiry for the reasons.
func (n *Node) expireFields(key string, now time.Time) (next time.Time) {
	const recheck = 100 * time.Millisecond
	if n.stream != nil && (n.stream.master != nil || n.bus.pausesWrites) {
		if at, ok := n.keys.data.Deadline(key); ok && at.Sub(now) < recheck {
			return at
		}
		return now.Add(recheck)
	}
	if n.hasMaster() {
		n.keys.expiredLocally[key] = struct{}{}
	}
	if n.stream != nil && n.stream.batch.IsEmpty() {
		defer n.commitBatch() // replicate the expiry separately: the next command may use another slot
	}
	n.record(n.keys.data.ExpireFields(key, now), now)
	return n.keys.data.NextExpiry(key)
}
