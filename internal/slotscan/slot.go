package slotscan

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/sleep"
)

// These limits apply when a slot moves and must be read again.
const (
	maxAttempts = 100
	firstPause  = time.Millisecond
	maxPause    = 100 * time.Millisecond

	// stuckAfter is the number of failed attempts to read a slot after which the Scanner assumes that the slot's
	// migration is stuck. In a stuck migration, the old master is still MIGRATING, but the new master is not
	// IMPORTING. An aborted resharding can leave a slot in this state.
	stuckAfter = 8
)

// Slot returns all keys of one slot. While the slot moves, its keys are on two
// nodes, and Slot reads both nodes.
func (s *Scanner) Slot(ctx context.Context, slot uint16) ([]string, error) {
	pause := firstPause
	for attempt := range maxAttempts {
		keys, err := s.trySlot(ctx, slot, attempt >= stuckAfter)
		if err == nil || !errors.Is(err, errMoved) {
			return keys, err
		}
		if err := s.Refresh(ctx); err != nil {
			return nil, err
		}
		if err := sleep.For(ctx, pause); err != nil {
			return nil, err
		}
		pause = min(2*pause, maxPause)
	}
	return nil, fmt.Errorf("slot %d: no node says that it serves the slot", slot)
}

// errMoved means that a slot has moved while it was read, so some keys may be missing.
var errMoved = errors.New("the slot has moved")

// trySlot makes one attempt to read the keys of a slot. If the slot is migrating, trySlot makes three reads and merges
// their results:
//   - It reads the old master.
//   - It reads the new master, to find the keys that have left the old master. Every key is found by one of these two
//     reads, because a migration copies a key before it deletes the original.
//   - It reads the old master again, in case keys have moved back.
//
// trySlot returns errMoved if the new master is not IMPORTING the slot. The exception is if `stuck` is true: then
// trySlot also accepts a new master that neither imports nor serves the slot.
func (s *Scanner) trySlot(ctx context.Context, slot uint16, stuck bool) ([]string, error) {
	first, err := s.snapshot(ctx, Transaction{Slot: slot})
	switch {
	case err != nil:
		return nil, err
	case !first.serves(slot):
		return nil, errMoved
	case !first.gives(slot):
		return first.keys, nil
	}
	second, err := s.snapshot(ctx, s.toReceiver(ctx, slot, first.receiver(slot)))
	if err != nil {
		return nil, err
	}
	if !second.receives(slot) && (!stuck || second.serves(slot)) {
		return nil, errMoved // the migration has finished or was cancelled
	}
	third, err := s.snapshot(ctx, Transaction{Slot: slot})
	switch {
	case err != nil:
		return nil, err
	case !third.gives(slot) || third.claim.Epoch != first.claim.Epoch:
		return nil, errMoved
	}
	return union(first.keys, second.keys, third.keys), nil
}

// A snapshot contains the keys that one node has in a slot. It also contains what the node reported about its slots at
// the same moment.
type snapshot struct {
	view
	keys []string
}

// snapshot reads the keys of one slot from one node, in one transaction. The parameter `to` selects the slot (field
// Slot) and the node (field Addr). If its field Cmds contains commands, they run at the end of the same transaction.
func (s *Scanner) snapshot(ctx context.Context, to Transaction) (snapshot, error) {
	slot, last := to.Slot, to.Cmds
	for n := 0; ; {
		count := redis.NewIntCmd(ctx, "cluster", "countkeysinslot", slot)
		list := redis.NewStringSliceCmd(ctx, "cluster", "getkeysinslot", slot, limit(n))
		nodes := newNodesCmd(ctx)
		to.Cmds = append([]redis.Cmder{count, list, nodes}, last...)
		if err := s.Run(ctx, []Transaction{to}); err != nil {
			return snapshot{}, err
		}
		if n = int(count.Val()); len(list.Val()) < n {
			continue
		}
		v, err := parseView(nodes)
		return snapshot{v, list.Val()}, err
	}
}

// toReceiver returns a Transaction that will run on the new master of a migrating slot. `id` is that master's node ID.
//
// Normally toReceiver looks up the new master's address in the slot map. If the map does not contain the ID, the
// Transaction goes to the old master instead, and includes an EXISTS for a nonexistent key. The old master then
// replies with ASK, which names the new master. This fallback works only if the ACL lets the user read all keys.
func (s *Scanner) toReceiver(ctx context.Context, slot uint16, id string) Transaction {
	for _, n := range s.SlotMap().Nodes() {
		if n.ID == id && id != "" {
			return Transaction{Slot: slot, Addr: n.Addr}
		}
	}
	return Transaction{Slot: slot, Cmds: []redis.Cmder{redis.NewIntCmd(ctx, "exists", missingKey(slot))}}
}

// missingKey returns a nonexistent key in the given slot. It is used to force a redirect during a migration: if a
// transaction reads this key, the old master redirects the whole transaction to the new master.
func missingKey(slot uint16) string { return "{" + hashtag.ForSlot(slot) + "}:slotmesh:never-set" }

// union returns the keys of all lists without duplicates.
func union(lists ...[]string) (all []string) {
	seen := make(map[string]bool)
	for _, list := range lists {
		for _, key := range list {
			if !seen[key] {
				seen[key] = true
				all = append(all, key)
			}
		}
	}
	return all
}
