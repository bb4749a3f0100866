package survey

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// SessionBytes covers what a server allocates for an operation that reads no value: three connections, and a histogram of
// latencies for each command that it had not run before. Redis 7.0 needs 350 KB.
const SessionBytes = 512 << 10

// countedMemory returns the bytes that count toward maxmemory.
func (i Info) countedMemory() int64 { return i.Int("used_memory") - i.Int("mem_not_counted_for_evict") }

// below returns how many more bytes the node can allocate before it reaches a percentage of maxmemory.
func (i Info) below(percent int64) int64 {
	if i.Int("maxmemory") == 0 {
		return math.MaxInt64
	}
	return max(0, i.Int("maxmemory")*percent/100-i.countedMemory())
}

// Headroom returns how many more bytes the node can allocate before it evicts keys or refuses writes.
func (i Info) Headroom() int64 { return i.below(100) }

// FreeMemory returns how many more bytes the node can store before it reaches 90 % of maxmemory. The last 10 % is a
// reserve for buffers and for errors in size estimates.
func (i Info) FreeMemory() int64 { return i.below(90) }

// Room returns how many bytes of keys the node may receive before it is asked again. The last 1 % of maxmemory stays free
// for clients. A node that would evict keys also keeps memory for the operation's connections, and near its limit takes only
// half of the rest: the other half covers the error of an estimate, and the growth of the replication backlog.
func (i Info) Room() int64 {
	if !i.HasEvictionPolicy() {
		return i.below(99)
	}
	return max(i.FreeMemory(), min(i.below(99), i.Headroom()-SessionBytes/2)/2)
}

// OutOfMemory reports whether the node refuses the writes that need memory.
func (i Info) OutOfMemory() bool {
	limit := i.Int("maxmemory")
	return limit > 0 && i.countedMemory() > limit && (!i.CanEvict() || i.Keys() == 0)
}

// HasEvictionPolicy reports whether the node could evict keys that it receives.
func (i Info) HasEvictionPolicy() bool { return i["maxmemory_policy"] != "noeviction" }

// CanEvict reports whether the node has keys that its maxmemory-policy may evict.
func (i Info) CanEvict() bool {
	if !strings.HasPrefix(i["maxmemory_policy"], "volatile-") {
		return i.HasEvictionPolicy()
	}
	return slices.ContainsFunc(i.Databases(), func(db int) bool { return i.Parts(fmt.Sprint("db", db)).Int("expires") > 0 })
}

// HasEvicted reports whether the node has evicted keys at its present limit. The few keys that the login of an operation can have
// evicted do not show that.
func (i Info) HasEvicted() bool {
	limit := i.Int("maxmemory")
	wasFull := limit > 0 && i.Int("used_memory_peak") >= limit/100*99
	perKey := (i.Int("used_memory") - i.Int("used_memory_startup")) / max(1, i.Keys())
	return wasFull && i.HasEvictionPolicy() && i.Int("evicted_keys")-1 > SessionBytes/max(1, perKey)
}

// Evicts reports whether the node is a cache that evicts keys in its ordinary work. The counters cover its whole life, so it must
// still be full: one incident in its past does not make it a cache. Nor is it one if its policy protects some of its keys.
func (i Info) Evicts() bool { return i.HasEvicted() && i.FreeMemory() == 0 && i.mayEvictAll() }

func (i Info) mayEvictAll() bool {
	hasDurableKeys := func(db int) bool {
		counts := i.Parts(fmt.Sprint("db", db))
		return counts.Int("expires") < counts.Int("keys")
	}
	isVolatile := strings.HasPrefix(i["maxmemory_policy"], "volatile-")
	return i.HasEvictionPolicy() && !(isVolatile && slices.ContainsFunc(i.Databases(), hasDurableKeys))
}

// EvictsAnyway reports whether evictions are part of the ordinary work of the master n.
//
// A master that was just added, promoted or restarted has evicted nothing yet. But the hash spreads the same kinds of
// keys over all shards, so such a master counts as a cache if at least half of the shards evict.
func (c *Cluster) EvictsAnyway(n *Node) bool {
	if !n.Info.mayEvictAll() || n.Info.Int("maxmemory") == 0 {
		return false
	}
	evicts := func(n *Node) bool { return n.Info.Evicts() }
	masters, evicting := c.Serving(), 0
	for _, master := range masters {
		if evicts(master) || slices.ContainsFunc(c.Replicas(master), evicts) { // a replica may be the former master
			evicting++
		}
	}
	return evicts(n) || (evicting > 0 && 2*evicting >= len(masters))
}
