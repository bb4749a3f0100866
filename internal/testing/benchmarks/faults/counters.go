package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/hashtag"
)

const (
	shards = 3
	// countersPerCaller is how many counters each caller has per shard. Each counter is in a different slot, so
	// that resharding moves only some of them.
	countersPerCaller = 8
)

// counter is a key that only one caller increments.
type counter struct {
	key   string
	shard int
	slot  uint16
	incrementHistory
}

// countersByShard has the counters of one caller, for each shard.
type countersByShard [shards][]*counter

// firstSlot returns the first slot of a shard. The calculation is the same as in package
// realcluster.
func firstSlot(shard int) int { return (2*shard*hashtag.Slots + shards) / (2 * shards) }

// newCounters returns the counters of each caller.
func newCounters(callers int) []countersByShard {
	counters := make([]countersByShard, callers)
	perShard := callers * countersPerCaller
	for caller := range counters {
		for shard := range shards {
			first, size := firstSlot(shard), firstSlot(shard+1)-firstSlot(shard)
			for i := range countersPerCaller {
				slot := uint16(first + (caller*countersPerCaller+i)*(size-1)/perShard)
				key := fmt.Sprintf("{%s}:faults:%d:%d", hashtag.ForSlot(slot), caller, i)
				counters[caller][shard] = append(counters[caller][shard], &counter{key: key, shard: shard, slot: slot})
			}
		}
	}
	return counters
}

// inSameSlots returns new counters for another caller, in the slots of these counters.
func (own countersByShard) inSameSlots(caller int) (other countersByShard) {
	for shard, list := range own {
		for _, c := range list {
			other[shard] = append(other[shard], &counter{key: fmt.Sprintf("%s:%d", c.key, caller), shard: shard, slot: c.slot})
		}
	}
	return other
}

// observedKey returns the key to which the observer writes, to test whether a shard accepts writes. The key is in the
// last slot of the shard. This slot has no counter and never moves.
func observedKey(shard int) string {
	return fmt.Sprintf("{%s}:faults:observed", hashtag.ForSlot(uint16(firstSlot(shard+1)-1)))
}

// warmUp reads one counter of each caller in each shard, so that the client loads its slot map and
// opens its connections.
func warmUp(ctx context.Context, client counterClient, counters []countersByShard) error {
	for _, byShard := range counters {
		for _, list := range byShard {
			if err := client.get(ctx, list[0].key); err != nil {
				return fmt.Errorf("before the fault: %w", err)
			}
		}
	}
	return nil
}

// slotsWithCounters returns up to n slots of a shard that contain counters.
func slotsWithCounters(counters []countersByShard, shard, n int) []uint16 {
	var slots []uint16
	for _, byShard := range counters {
		for _, c := range byShard[shard] {
			if !slices.Contains(slots, c.slot) && len(slots) < n {
				slots = append(slots, c.slot)
			}
		}
	}
	return slots
}
