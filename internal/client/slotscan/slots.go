package slotscan

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/slotbits"
)

const (
	// maxWindow is the maximum number of slots that are read at once.
	maxWindow = 4096

	// GETKEYSINSLOT has no cursor, and a long reply blocks the node. So SCAN is better for a slot with more than
	// largeSlot keys.
	largeSlot = 10_000
	anySize   = math.MaxInt
)

var errLargeSlot = errors.New("the slot has too many keys for one reply")

// readSlots reads the lowest of the given slots with GETKEYSINSLOT, until it has about n keys. It never stops in the
// middle of a slot. It returns errLargeSlot if the first slot that has keys has more than maxKeys.
func (c *call) readSlots(ctx context.Context, slots *slotbits.Set, n, maxKeys int) error {
	if isPlain(c.SlotMap()) {
		return errPlain
	}
	counts, err := c.count(ctx, c.window(slots, n))
	if err != nil {
		return err
	}
	sum := 0
	for i, count := range counts {
		if sum > 0 && sum+count.keys > n {
			counts = counts[:i]
			break
		}
		sum += count.keys
	}
	if sum > maxKeys {
		return errLargeSlot
	}
	keys, err := c.list(ctx, counts)
	if err != nil {
		return err
	}
	if err := c.addListed(ctx, keys, true); err != nil {
		return err
	}
	for _, count := range counts {
		if count.whole {
			c.todo.Remove(count.slot)
		} else if err := c.readSlot(ctx, count.slot); err != nil {
			return err
		}
	}
	return nil
}

// window returns as many of the lowest slots as probably hold about n keys.
func (s *Scanner) window(slots *slotbits.Set, n int) (window []uint16) {
	size := maxWindow
	if density := int(s.density.Load()); n < density {
		size = 1 + int(int64(n)*maxWindow/int64(density))
	}
	for slot := range slots.All() {
		if window = append(window, slot); len(window) == size {
			break
		}
	}
	return window
}

// slotCount is the number of keys in a slot.
type slotCount struct {
	slot  uint16
	keys  int
	whole bool // the replies about the slot cover all its keys
}

// count returns the number of keys in each slot.
func (s *Scanner) count(ctx context.Context, slots []uint16) ([]slotCount, error) {
	cmds := make([]redis.Cmder, len(slots))
	for i, slot := range slots {
		cmds[i] = redis.NewIntCmd(ctx, "cluster", "countkeysinslot", slot)
	}
	whole, err := s.ask(ctx, slots, cmds)
	if err != nil {
		return nil, err
	}
	counts, sum := make([]slotCount, len(slots)), 0
	for i, cmd := range cmds {
		counts[i] = slotCount{slots[i], int(cmd.(*redis.IntCmd).Val()), whole[i]}
		sum += counts[i].keys
	}
	s.density.Store((s.density.Load() + int64(sum)*maxWindow/int64(len(slots))) / 2)
	return counts, nil
}

// list returns the keys of the slots that are whole. If it does not get all keys of a slot, it returns none of them,
// and clears the field `whole`.
func (s *Scanner) list(ctx context.Context, counts []slotCount) (keys []string, err error) {
	var listed []*slotCount
	var slots []uint16
	var cmds []redis.Cmder
	for i, c := range counts {
		if c.whole && c.keys > 0 {
			listed, slots = append(listed, &counts[i]), append(slots, c.slot)
			cmds = append(cmds, redis.NewStringSliceCmd(ctx, "cluster", "getkeysinslot", c.slot, limit(c.keys)))
		}
	}
	if len(cmds) == 0 {
		return nil, nil
	}
	whole, err := s.ask(ctx, slots, cmds)
	if err != nil {
		return nil, err
	}
	for i, c := range listed {
		found := cmds[i].(*redis.StringSliceCmd).Val()
		c.whole = whole[i] && len(found) < limit(c.keys)
		if c.whole {
			keys = append(keys, found...)
		}
	}
	return keys, nil
}

// limit returns how many keys to request from a slot that had n keys a moment ago. The result includes a margin for
// new keys.
func limit(n int) int { return n + n/8 + 16 }

// ask sends cmds[i] to the master of slots[i], for every i. In the result, whole[i] is true if that master had all keys
// of the slot meanwhile.
func (s *Scanner) ask(ctx context.Context, slots []uint16, cmds []redis.Cmder) (whole []bool, err error) {
	slotMap := s.SlotMap()
	var requests []*Request
	items := make(map[*Request][]int) // the indexes in `slots` of the slots that a request reads
	masters := make(map[int]*Request)
	for i, slot := range slots {
		master := slotMap.Index(slot)
		r := masters[master]
		if r == nil {
			r = &Request{Slot: slot}
			masters[master], requests = r, append(requests, r)
		}
		r.Cmds, items[r] = append(r.Cmds, cmds[i]), append(items[r], i)
	}
	for _, r := range requests {
		r.addViews(ctx)
	}
	if err := s.run(ctx, requests...); err != nil {
		return nil, err
	}
	whole = make([]bool, len(slots))
	for _, r := range requests {
		before, after, err := r.views()
		if err != nil {
			return nil, err
		}
		for _, i := range items[r] {
			whole[i] = unchanged(before, after, slots[i]) && after.owned.Has(slots[i]) && !after.migrating.Has(slots[i])
		}
	}
	return whole, nil
}

// addViews puts CLUSTER NODES before and behind the commands. A transaction would need only one, but Redis 7.0 refuses
// every transaction when its memory is full.
func (r *Request) addViews(ctx context.Context) {
	r.Cmds = slices.Concat([]redis.Cmder{newNodesCmd(ctx)}, r.Cmds, []redis.Cmder{newNodesCmd(ctx)})
}

// views parses the replies to the commands of addViews.
func (r *Request) views() (before, after *view, err error) {
	if before, err = parseView(r.Cmds[0].(*redis.StringCmd).Val()); err != nil {
		return nil, nil, err
	}
	after, err = parseView(r.Cmds[len(r.Cmds)-1].(*redis.StringCmd).Val())
	return before, after, err
}

// unchanged reports whether two views say the same about a slot.
func unchanged(a, b *view, slot uint16) bool {
	return a.identity == b.identity && a.owned.Has(slot) == b.owned.Has(slot) &&
		a.receivers[slot] == b.receivers[slot] && a.importing.Has(slot) == b.importing.Has(slot)
}

// stuckAfter is the number of failed attempts to read a slot after which the Scanner assumes that the slot's migration
// is stuck. In a stuck migration, the old master is still MIGRATING, but the new master is not IMPORTING. An aborted
// resharding can leave a slot in this state.
const stuckAfter = 8

// readSlot reads one slot. While the slot moves, its keys are on two nodes, and readSlot reads both.
func (c *call) readSlot(ctx context.Context, slot uint16) error {
	return c.follow(ctx, slot, func(attempt int) error {
		stuck := attempt >= stuckAfter
		keys, err := c.trySlot(ctx, slot, stuck)
		if err == nil {
			err = c.addListed(ctx, keys, !stuck) // no command reaches the keys that a stuck migration has moved
		}
		if err == nil {
			c.todo.Remove(slot)
		}
		return err
	})
}

// trySlot makes one attempt to read the keys of a slot. If the slot is migrating, trySlot makes three reads and merges
// their results:
//   - It reads the old master.
//   - It reads the new master, to find the keys that have left the old master. Every key is found by one of these two
//     reads, because a migration copies a key before it deletes the original.
//   - It reads the old master again, in case keys have moved back.
//
// trySlot returns errMoved if the new master is not IMPORTING the slot. The exception is if `stuck` is true: then
// trySlot also accepts a new master that neither imports nor serves the slot, provided that it shows keys of the slot.
func (s *Scanner) trySlot(ctx context.Context, slot uint16, stuck bool) ([]string, error) {
	first, err := s.snapshot(ctx, slot, "")
	switch {
	case err != nil:
		return nil, err
	case !first.owned.Has(slot):
		return nil, errMoved
	case !first.migrating.Has(slot):
		return first.keys, nil
	}
	receiver, err := s.receiver(ctx, slot, first.receivers[slot])
	if err != nil {
		return nil, err
	}
	second, err := s.snapshot(ctx, slot, receiver)
	if err != nil {
		return nil, err
	}
	if !second.importing.Has(slot) && (!stuck || second.owned.Has(slot)) {
		return nil, errMoved // the migration has finished or was cancelled
	}
	if !second.importing.Has(slot) && len(second.keys) == 0 { // newer servers hide the keys of a slot that is not theirs
		return nil, fmt.Errorf("its migration to %s was aborted there, so keys can be out of reach: "+
			"finish or undo the migration, for example with redis-cli --cluster fix", receiver)
	}
	third, err := s.snapshot(ctx, slot, "")
	switch {
	case err != nil:
		return nil, err
	case !unchanged(first.view, third.view, slot):
		return nil, errMoved
	}
	keys := slices.Concat(first.keys, second.keys, third.keys)
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// A snapshot contains the keys that one node has in a slot, and what the node reported about the slot at that time.
type snapshot struct {
	*view
	keys []string
}

// snapshot reads the keys of a slot from the node at addr, or from the slot's master if addr is "".
func (s *Scanner) snapshot(ctx context.Context, slot uint16, addr string) (snapshot, error) {
	for n := 0; ; {
		list := redis.NewStringSliceCmd(ctx, "cluster", "getkeysinslot", slot, limit(n))
		count := redis.NewIntCmd(ctx, "cluster", "countkeysinslot", slot)
		request := Request{Slot: slot, Addr: addr, Cmds: []redis.Cmder{list, count}}
		request.addViews(ctx)
		if err := s.run(ctx, &request); err != nil {
			return snapshot{}, err
		}
		if len(list.Val()) >= limit(n) {
			n = int(count.Val())
			continue
		}
		before, after, err := request.views()
		if err == nil && !unchanged(before, after, slot) {
			err = errMoved
		}
		return snapshot{after, list.Val()}, err
	}
}

// receiver returns the address of the node with the given ID, to which the slot is moving.
//
// A master without slots is not in the slot map. To find it, receiver reads a key that does not exist: the old master
// redirects that to the new master. This works only if the ACL lets the user read all keys.
func (s *Scanner) receiver(ctx context.Context, slot uint16, id string) (addr string, err error) {
	for _, n := range s.SlotMap().Nodes() {
		if n.ID == id && id != "" {
			return n.Addr, nil
		}
	}
	missing := "{" + hashtag.ForSlot(slot) + "}:slotmesh:never-set"
	request := Request{Slot: slot, Cmds: []redis.Cmder{redis.NewIntCmd(ctx, "exists", missing)}}
	err = s.run(ctx, &request)
	return request.Addr, err
}
