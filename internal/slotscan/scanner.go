// Package slotscan lists all keys of a cluster, slot by slot.
//
// It does not use SCAN, because a SCAN cursor is valid on one node only, and because SCAN can miss keys when a slot
// moves. Instead, a single transaction reads the keys of a slot and checks that the node has the whole slot. If the
// check fails, the slot is read again.
//
// The slots are read in an order that spreads the load evenly over the masters. See slotAt.
package slotscan

import (
	"context"
	"math/bits"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A Transaction contains commands that one node executes atomically.
type Transaction struct {
	Slot uint16 // the commands go to the node that serves this slot
	Addr string // if set, the commands go to the node at this address instead
	Cmds []redis.Cmder
}

// A Scanner reads the keys of a cluster. It does not store the position of a
// scan, so several scans may use one Scanner at the same time.
type Scanner struct {
	// SlotMap returns the current slot map.
	SlotMap func() *slotmap.Map
	// Refresh loads the slot map.
	Refresh func(ctx context.Context) error
	// Run executes the transactions concurrently, and returns the first error.
	Run func(ctx context.Context, txs []Transaction) error

	// density is a moving average of the number of keys in a slot. Next uses it
	// only to decide how many slots it reads at once.
	density atomic.Int64
}

// End is the position at which a scan ends. A scan starts at position 0.
const End = hashtag.Slots

// maxWindow is the maximum number of slots that Next reads at once.
const maxWindow = 4096

// slotAt returns the slot that a scan reads at the given position. It reverses the 14 bits of the position, so the
// scan reads the slots 0, 8192, 4096, 12288 and so on. Slots that are far apart are usually on different masters,
// so this order spreads the load evenly.
func slotAt(position int) uint16 { return bits.Reverse16(uint16(position)) >> 2 }

// Next starts at the given position, and reads the keys of one slot after another until it has about n keys. It never
// stops in the middle of a slot. It returns the keys, which may contain duplicates, and the position at which the scan
// continues.
func (s *Scanner) Next(ctx context.Context, position, n int) (keys []string, next int, err error) {
	window := s.window(position, n)
	counts, err := s.count(ctx, window)
	if err != nil {
		return nil, 0, err
	}
	var full []slotCount
	sum := 0
	for _, c := range counts {
		if sum > 0 && sum+c.keys > n {
			break
		}
		position++
		if sum += c.keys; c.keys > 0 || !c.complete {
			full = append(full, c)
		}
	}
	keys, err = s.keys(ctx, full, sum)
	return keys, position, err
}

// window returns the next slots to read, starting at the given position. It chooses the number of slots so that they
// probably hold about n keys.
func (s *Scanner) window(position, n int) []uint16 {
	size := min(maxWindow, End-position)
	if density := int(s.density.Load()); density > 0 && n/density < size {
		size = 1 + n/density
	}
	slots := make([]uint16, size)
	for i := range slots {
		slots[i] = slotAt(position + i)
	}
	return slots
}

// slotCount is the number of keys in a slot.
type slotCount struct {
	slot     uint16
	keys     int
	complete bool // the node that replied has all keys of the slot
}

// count returns the number of keys in each slot.
func (s *Scanner) count(ctx context.Context, slots []uint16) ([]slotCount, error) {
	cmds := make([]*redis.IntCmd, len(slots))
	complete, err := s.ask(ctx, slots, func(i int) redis.Cmder {
		cmds[i] = redis.NewIntCmd(ctx, "cluster", "countkeysinslot", slots[i])
		return cmds[i]
	})
	if err != nil {
		return nil, err
	}
	counts, sum := make([]slotCount, len(slots)), 0
	for i, cmd := range cmds {
		counts[i] = slotCount{slots[i], int(cmd.Val()), complete[i]}
		sum += counts[i].keys
	}
	s.density.Store((s.density.Load() + int64(sum/len(slots))) / 2)
	return counts, nil
}

// keys returns the keys in the given slots. It expects about n keys.
func (s *Scanner) keys(ctx context.Context, slots []slotCount, n int) ([]string, error) {
	if len(slots) == 0 {
		return nil, nil
	}
	cmds, numbers := make([]*redis.StringSliceCmd, len(slots)), make([]uint16, len(slots))
	for i, c := range slots {
		numbers[i] = c.slot
	}
	complete, err := s.ask(ctx, numbers, func(i int) redis.Cmder {
		cmds[i] = redis.NewStringSliceCmd(ctx, "cluster", "getkeysinslot", numbers[i], limit(slots[i].keys))
		return cmds[i]
	})
	if err != nil {
		return nil, err
	}
	all := make([]string, 0, n)
	for i, cmd := range cmds {
		found := cmd.Val()
		if !complete[i] || len(found) >= limit(slots[i].keys) {
			if found, err = s.Slot(ctx, numbers[i]); err != nil {
				return nil, err
			}
		}
		all = append(all, found...)
	}
	return all, nil
}

// limit returns how many keys to request from a slot that had n keys a moment ago. The result includes a margin for
// new keys.
func limit(n int) int { return n + n/8 + 16 }

// ask sends cmd(i) to the master of slots[i], for every i. In the result, complete[i] is true if that master has all
// keys of the slot: it owns the slot and is not migrating it.
func (s *Scanner) ask(ctx context.Context, slots []uint16, cmd func(i int) redis.Cmder) (complete []bool, err error) {
	slotMap := s.SlotMap()
	var txs []Transaction
	var items [][]int            // items[i] holds the indexes in `slots` of the slots that txs[i] reads
	masters := make(map[int]int) // maps the index of a master to the index of its transaction in txs
	for i, slot := range slots {
		master := slotMap.Index(slot)
		at, ok := masters[master]
		if !ok {
			at = len(txs)
			masters[master] = at
			txs, items = append(txs, Transaction{Slot: slot}), append(items, nil)
		}
		txs[at].Cmds, items[at] = append(txs[at].Cmds, cmd(i)), append(items[at], i)
	}
	for i := range txs {
		txs[i].Cmds = append(txs[i].Cmds, newNodesCmd(ctx))
	}
	if err := s.Run(ctx, txs); err != nil {
		return nil, err
	}
	complete = make([]bool, len(slots))
	for i, tx := range txs {
		v, err := parseView(tx.Cmds[len(tx.Cmds)-1])
		if err != nil {
			return nil, err
		}
		for _, item := range items[i] {
			complete[item] = v.serves(slots[item]) && !v.gives(slots[item])
		}
	}
	return complete, nil
}
