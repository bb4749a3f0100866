package survey

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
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
func (i Info) FreeMemory() int64 { return i.below(fullPercent) }

const fullPercent = 90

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
	return wasFull && i.HasEvictionPolicy() && i.Int("evicted_keys")-1 > SessionBytes/max(1, i.bytesPerKey())
}

func (i Info) bytesPerKey() int64 {
	return (i.Int("used_memory") - i.Int("used_memory_startup")) / max(1, i.Keys())
}

// evictsWith reports whether the node has evicted keys, and is full with `more` bytes of keys.
func (i Info) evictsWith(more int64) bool { return i.HasEvicted() && i.FreeMemory() <= more }

func (i Info) mayEvictAll() bool {
	hasDurableKeys := func(db int) bool {
		counts := i.Parts(fmt.Sprint("db", db))
		return counts.Int("expires") < counts.Int("keys")
	}
	isVolatile := strings.HasPrefix(i["maxmemory_policy"], "volatile-")
	return i.HasEvictionPolicy() && !(isVolatile && slices.ContainsFunc(i.Databases(), hasDurableKeys))
}

// EvictsAnyway reports whether evictions are part of the ordinary work of the master n. `relief` is the result of Relief, or 0.
// The counters cover the whole life of a node, so it must still be full: one incident in its past does not count.
//
// A master that was just added, promoted or restarted has evicted nothing yet. But the hash spreads the same kinds of
// keys over all shards, so such a master counts if at least half of the shards evict, or would without the relief.
func (c *Cluster) EvictsAnyway(n *Node, relief int64) bool {
	return c.evictsUnder(Info.HasEvictionPolicy, n, relief)
}

// IsCache is like EvictsAnyway, but the policy must also protect no key. Otherwise more keys can make n refuse writes.
func (c *Cluster) IsCache(n *Node, relief int64) bool {
	return c.evictsUnder(Info.mayEvictAll, n, relief)
}

func (c *Cluster) evictsUnder(policy func(Info) bool, n *Node, relief int64) bool {
	if !policy(n.Info) || n.Info.Int("maxmemory") == 0 {
		return false
	}
	evicts := func(n *Node) bool { return n.Info.evictsWith(relief) && policy(n.Info) }
	masters, evicting := c.Serving(), 0
	for _, master := range masters {
		if evicts(master) || slices.ContainsFunc(c.Replicas(master), evicts) { // a replica may be the former master
			evicting++
		}
	}
	return n.Info.evictsWith(0) || (evicting > 0 && 2*evicting >= len(masters))
}

// Relief estimates how many bytes each of the older masters has given to the masters that were added while the cluster was full.
// A cache has this much room until its clients have filled it again. An added master has received keys, and has never evicted any.
func (c *Cluster) Relief(ctx context.Context) int64 {
	if !slices.ContainsFunc(c.Up(), func(n *Node) bool { return n.Info.HasEvicted() }) {
		return 0
	}
	var movedBytes, movedSlots, older, olderCapacity int64
	for _, n := range c.Serving() {
		var received int64
		if !n.Info.HasEvicted() {
			if now, err := n.WithCounters(ctx); err == nil { // without the number, a move refuses more
				received = min(now.Info.Calls("restore-asking"), now.Info.Keys())
			}
		}
		if received > 0 {
			movedBytes += received * n.Info.bytesPerKey()
			movedSlots += int64(len(c.SlotsOf(n)))
		} else {
			older++
			olderCapacity += n.Info.Int("maxmemory")*fullPercent/100 - n.Info.Int("used_memory_startup")
		}
	}
	// The moved slots are a sample of what the cluster held at that time.
	if wasFull := movedBytes/max(1, movedSlots)*hashtag.Slots >= olderCapacity; !wasFull {
		return 0
	}
	return movedBytes / max(1, older)
}
