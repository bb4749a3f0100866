package refnode

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/engine"
)

// A keyspace contains the data of one database and an index of its keys. The index records which keys are in each slot,
// when they expire, and which clients watch them.
type keyspace struct {
	id        int // the number of the database
	data      *engine.Engine
	slots     [hashtag.Slots]map[string]struct{}
	count     int
	changes   int64 // total number of changes to keys
	deadlines *deadlines
	watchers  map[string]map[*session]struct{}
	tracking  *tracking
	lazy      bool // true after DEBUG SET-ACTIVE-EXPIRE 0: an expired key is removed only when a command needs it

	expiredLocally map[string]struct{} // on a replica: keys that have expired here, but not yet on the master

	onExpire func(key string) // called before an expired key is removed
	onChange func(key string) // called after a key has changed

	onFieldsExpire func(key string, now time.Time) (next time.Time) // removes the expired fields of a hash
}

func (k *keyspace) has(key string) bool {
	_, ok := k.slots[hashtag.Slot(key)][key]
	return ok
}

// hasBytes reports whether the key exists. It does not copy the key.
func (k *keyspace) hasBytes(key []byte) bool {
	_, ok := k.slots[hashtag.SlotBytes(key)][string(key)]
	return ok
}

// countInSlot returns the number of keys in a slot.
func (k *keyspace) countInSlot(slot uint16) int { return len(k.slots[slot]) }

// noteChange updates the index. It must be called after a command has created, changed or
// removed a key.
func (k *keyspace) noteChange(key string) {
	k.index(key)
	k.changes++
	k.tracking.noteChange(key)
	k.deadlines.set(key, k.data.NextExpiry(key))
	for s := range k.watchers[key] {
		s.watch.dirty = true
	}
	k.onChange(key)
}

// index adds a new key to its slot's key set, or removes a deleted key from that set. Call it after every change to
// a key.
func (k *keyspace) index(key string) {
	slot := hashtag.Slot(key)
	keys := k.slots[slot]
	_, had := keys[key]
	switch has := k.data.Type(key) != "none"; {
	case has && !had:
		if keys == nil {
			keys = map[string]struct{}{}
			k.slots[slot] = keys
		}
		// Copy the key, because it shares memory with the rest of its request. Storing the original would keep the whole
		// request in memory.
		keys[strings.Clone(key)] = struct{}{}
		k.count++
	case had && !has:
		delete(keys, key)
		k.count--
		if len(keys) == 0 {
			k.slots[slot] = nil
		}
	}
}

// remove removes a key and reports whether it existed.
func (k *keyspace) remove(key string) bool {
	if !k.data.Delete(key) {
		return false
	}
	k.noteChange(key)
	return true
}

// swap exchanges the keys of two databases. Clients stay in their database, so the watchers do not move.
func (k *keyspace) swap(other *keyspace) {
	for _, watchers := range []map[string]map[*session]struct{}{k.watchers, other.watchers} {
		for key, sessions := range watchers {
			for s := range sessions {
				s.watch.dirty = s.watch.dirty || k.has(key) || other.has(key)
			}
		}
	}
	*k, *other = *other, *k
	k.id, other.id = other.id, k.id
	k.watchers, other.watchers = other.watchers, k.watchers
}

// clear removes all keys. The caller must invalidate the caches of the clients.
func (k *keyspace) clear() {
	if k.count == 0 {
		return
	}
	k.data.Flush()
	for slot, keys := range &k.slots {
		k.slots[slot] = nil
		for key := range keys {
			k.count--
			for s := range k.watchers[key] {
				s.watch.dirty = true
			}
			k.onChange(key)
		}
	}
	k.deadlines = newDeadlines()
}

// expire removes the expired keys of all databases. It does nothing if active expiry is switched off.
func (n *Node) expire(now time.Time) {
	for k := range n.eachDatabase() {
		if !k.lazy {
			k.expireAll(now)
		}
	}
}

func (k *keyspace) expireAll(now time.Time) {
	for key, ok := k.deadlines.due(now); ok; key, ok = k.deadlines.due(now) {
		k.expireKey(key, now)
	}
}

// expireNeeded removes expired keys before the request r runs, so that r cannot see them.
func (k *keyspace) expireNeeded(r *request) {
	if !k.lazy || equalsAny(r.spec.Name, "keys", "scan", "randomkey") {
		k.expireAll(r.now)
		return
	}
	for _, key := range slices.AppendSeq(r.keyNames(), maps.Keys(r.session.watch.keys)) {
		if d := k.deadlines.byKey[key]; d != nil && !d.at.After(r.now) {
			k.expireKey(key, r.now)
		}
	}
}

// expireKey removes an expired key. If only some fields of a hash have expired, it removes those fields.
func (k *keyspace) expireKey(key string, now time.Time) {
	if at, ok := k.data.Deadline(key); ok && !at.After(now) {
		k.onExpire(key)
		k.remove(key)
	} else {
		k.deadlines.set(key, k.onFieldsExpire(key, now))
	}
}
