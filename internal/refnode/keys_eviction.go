package refnode

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// baseMemory is the memory usage that an empty node reports. As with a real Redis server, a maxmemory below this value
// makes the node full even if it has no keys.
const baseMemory = 1 << 20

// usedMemory estimates the bytes that Redis would need for the data of this node.
func (n *Node) usedMemory() int64 {
	used := baseMemory + n.totals().bytes
	n.stats.peakMemory = max(n.stats.peakMemory, used)
	return used
}

// SetFull makes a master refuse the commands that need memory, as if it exceeded maxmemory and found no key to evict.
func (n *Node) SetFull(full bool) { n.madeFull.Store(full) }

func (n *Node) isFull() bool { return n.exceedsMaxMemory() || (n.madeFull.Load() && !n.isReplica()) }

// exceedsMaxMemory reports whether the node is above that limit. Replicas ignore it.
func (n *Node) exceedsMaxMemory() bool {
	return n.usedMemory() > n.settings.maxMemory && n.settings.maxMemory > 0 && !n.isReplica()
}

// evict removes keys until the node is no longer full. The setting maxmemory-policy decides which keys are removed.
func (n *Node) evict() {
	for n.exceedsMaxMemory() && n.script == nil && n.pause.kind == pauseNone {
		db, key, ok := n.nextEviction()
		if !ok {
			return
		}
		n.evictKey(db, key)
	}
}

func (n *Node) evictKey(db int, key string) {
	n.inDatabase(db, func() {
		n.keys.remove(key)
		n.stats.evicted++
		n.notify(evictedEvent, "evicted", key)
		n.propagateDelete(key)
	})
}

// Evict removes a key as a full master would. It returns false if the key does not exist, or the node may not evict now.
func (n *Node) Evict(db int, key string) (evicted bool) {
	if !n.acquireUnlessPaused(nil) {
		return false
	}
	defer n.release()
	if n.isReplica() || n.script != nil || n.pause.kind != pauseNone {
		return false
	}
	n.expire(n.dataNow())
	if !n.database(db).has(key) {
		return false
	}
	n.evictKey(db, key)
	n.updateReplicas()
	return true
}

// TimeToLive returns the time until a key expires. It returns false if the key has no TTL, or the node is paused or closed.
func (n *Node) TimeToLive(db int, key string) (ttl time.Duration, ok bool) {
	if !n.acquireUnlessPaused(nil) {
		return 0, false
	}
	defer n.release()
	at, ok := n.database(db).data.Deadline(key)
	return at.Sub(n.dataNow()), ok
}

// nextEviction chooses among the candidates of all databases.
func (n *Node) nextEviction() (db int, key string, found bool) {
	_, rule, _ := strings.Cut(n.settings.values["maxmemory-policy"], "-")
	var least int64
	for k := range n.eachDatabase() {
		candidate, ok := n.evictionCandidate()
		if !ok {
			continue
		}
		if worth := n.worth(candidate, rule); !found || worth < least {
			db, key, least, found = k.id, candidate, worth, true
		}
	}
	return db, key, found
}

// evictionCandidate returns the key of the selected database to evict next. Like Redis, it examines only a sample of the keys.
func (n *Node) evictionCandidate() (best string, ok bool) {
	const maxSamples = 64
	scope, rule, evicts := strings.Cut(n.settings.values["maxmemory-policy"], "-")
	keys := n.keys.data.Keys()
	if scope == "volatile" {
		keys = maps.Keys(n.keys.deadlines.byKey)
	}
	var samples []string
	for key := range keys {
		if !evicts || len(samples) == maxSamples {
			break
		}
		if _, expires := n.keys.data.Deadline(key); expires || scope != "volatile" {
			samples = append(samples, key)
		}
	}
	if samples == nil {
		return "", false
	}
	slices.Sort(samples)
	if rule == "random" {
		return samples[n.keys.data.Random.IntN(len(samples))], true
	}
	return slices.MinFunc(samples, func(a, b string) int { return cmp.Compare(n.worth(a, rule), n.worth(b, rule)) }), true
}

// worth rates how valuable a key is under the given eviction rule. The key with the lowest value is evicted first.
func (n *Node) worth(key, rule string) int64 {
	switch rule {
	case "lru":
		return n.keys.data.Usage(key).At
	case "lfu":
		return n.keys.data.Usage(key).Count
	case "random":
		return -int64(n.keys.count) // decides only between databases: the largest gives up a key
	}
	at, _ := n.keys.data.Deadline(key)
	return at.UnixMilli()
}
