//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/slotmap"
)

// movingSlot describes a slot that the test moves, and holds the expected values of its keys.
// Each slot belongs to one worker, and only that worker writes to its keys.
type movingSlot struct {
	slot uint16
	// values is the number of keys that the test creates in this slot for the workers to read. The value
	// of each key is the key's own name. If the field is 0, the workers read a key that does not exist.
	values int
	owner  *worker

	// The slot has three counter keys. The first counter must have the value n. The other two counters are always
	// incremented together, and both must have the value `pair`.
	n, pair int
	text    string // value that the last MSET stored; "" if there was none
}

func (s *movingSlot) key(name string, i int) string {
	return fmt.Sprintf("{%s}reshard:%s:%d", hashtag.ForSlot(s.slot), name, i)
}

// value returns the name of a random key, and reports whether this key must exist.
func (s *movingSlot) value(r *rand.Rand) (key string, there bool) {
	return s.key("value", r.IntN(max(1, s.values))), s.values > 0
}

func (s *movingSlot) written() (keys []string) {
	for i := range writtenKeys {
		keys = append(keys, s.key("text", i))
	}
	return keys
}

// shift is a group of slots that move together from one master to another.
type shift struct {
	slots    []*movingSlot
	from, to int
}

// resharding moves slots between masters.
type resharding struct {
	addrs []string
	ids   []string
	nodes []*redis.Client
	slots []*movingSlot

	current atomic.Pointer[shift]
	goal    [hashtag.Slots]atomic.Pointer[string] // for each slot, the target of its current or latest move; nil if the slot has not moved
	calls   atomic.Int64
	stop    atomic.Bool
}

// newResharding selects n slots, the same number from each master.
func newResharding(c *harness.Cluster, n int) *resharding {
	t := c.T
	r := &resharding{addrs: c.Masters()}
	for _, addr := range r.addrs {
		node := redis.NewClient(&redis.Options{Addr: addr})
		t.Cleanup(func() { require.NoError(t, node.Close()) })
		id, err := node.Do(t.Context(), "cluster", "myid").Text()
		require.NoError(t, err)
		r.nodes, r.ids = append(r.nodes, node), append(r.ids, id)
	}
	for i := range n {
		s := &movingSlot{slot: uint16(i * hashtag.Slots / n), values: 3}
		switch i % 32 {
		case 0, 8, 16, 24:
			s.values = 0
		case 1:
			s.values = 40
		}
		r.slots = append(r.slots, s)
	}
	return r
}

// fill creates the keys that the workers read. The value of each key is its own name.
func (r *resharding) fill(ctx context.Context, client *slotmesh.Client) error {
	var pairs []batch.Pair
	for _, s := range r.slots {
		for i := range s.values {
			pairs = append(pairs, batch.Pair{Key: s.key("value", i), Value: s.key("value", i)})
		}
	}
	_, err := batch.MSet(ctx, client, pairs)
	return err
}

// shifts splits the slots into groups that move together. Consecutive groups come from different masters, so that no
// master ever runs out of slots.
func (r *resharding) shifts(m *slotmap.Map) (all []shift) {
	groups := make([][][]*movingSlot, len(r.addrs))
	for i, addr := range r.addrs {
		own := slices.DeleteFunc(slices.Clone(r.slots), func(s *movingSlot) bool { return m.Master(s.slot) != addr })
		groups[i] = slices.Collect(slices.Chunk(own, slotsAtATime))
	}
	for n := 0; ; n++ {
		before := len(all)
		for i := range groups {
			if n < len(groups[i]) {
				all = append(all, shift{groups[i][n], i, (i + 1 + n%2) % len(r.addrs)})
			}
		}
		if len(all) == before {
			return all
		}
	}
}

// thereAndBack moves all slots to another master, and then moves all of them back.
func (r *resharding) thereAndBack(ctx context.Context, all []shift) error {
	for _, s := range all {
		if err := r.move(ctx, &s); err != nil {
			return err
		}
	}
	for _, s := range all {
		if err := r.move(ctx, &shift{s.slots, s.to, s.from}); err != nil {
			return err
		}
	}
	return nil
}

// move moves the slots of s in several steps. Between these steps, workers make calls.
func (r *resharding) move(ctx context.Context, s *shift) error {
	r.current.Store(s)
	steps := []func(context.Context, *shift) error{r.open, r.moveHalf, r.moveRest, r.assign, r.awaitEpoch}
	for _, step := range steps {
		if err := step(ctx, s); err != nil {
			return fmt.Errorf("move slot %d and others from %s to %s: %w", s.slots[0].slot, r.addrs[s.from], r.addrs[s.to], err)
		}
		r.letWork(ctx)
	}
	return nil
}

func (r *resharding) open(ctx context.Context, s *shift) error {
	if err := r.setSlots(ctx, s.to, s, "importing", s.from); err != nil {
		return err
	}
	return r.setSlots(ctx, s.from, s, "migrating", s.to)
}

func (r *resharding) moveHalf(ctx context.Context, s *shift) error {
	_, err := r.moveKeys(ctx, s, 2)
	return err
}

// moveRest moves keys until the old master has none left.
func (r *resharding) moveRest(ctx context.Context, s *shift) error {
	for {
		if moved, err := r.moveKeys(ctx, s, 1); moved == 0 || err != nil {
			return err
		}
	}
}

// assign tells all nodes that the new master serves the slots of s. It tells the new master first. The old master
// keeps replying with ASK until assign has told it about the change.
func (r *resharding) assign(ctx context.Context, s *shift) error {
	for _, slot := range s.slots {
		r.goal[slot.slot].Store(&r.addrs[s.to])
	}
	third := 3 - s.from - s.to // the node that is neither the old nor the new master; there are three nodes
	for _, node := range []int{s.to, s.from, third} {
		if err := r.setSlots(ctx, node, s, "node", s.to); err != nil {
			return err
		}
	}
	return nil
}

// setSlots sends CLUSTER SETSLOT <slot> <state> <other> to a node, for each slot of s. The parameters `node` and
// `other` are indexes into r.nodes. `other` is the node that the command names: with IMPORTING, for example, it is the
// node that the slots come from.
func (r *resharding) setSlots(ctx context.Context, node int, s *shift, state string, other int) error {
	_, err := r.nodes[node].Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, slot := range s.slots {
			p.Do(ctx, "cluster", "setslot", slot.slot, state, r.ids[other])
		}
		return nil
	})
	return err
}

// moveKeys moves a part of the keys in each slot of s. For example, if oneOf is 3, it moves a third of them. It
// returns the number of keys moved.
func (r *resharding) moveKeys(ctx context.Context, s *shift, oneOf int) (moved int, err error) {
	lists, err := r.nodes[s.from].Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, slot := range s.slots {
			p.ClusterGetKeysInSlot(ctx, int(slot.slot), 1000)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	host, port, err := net.SplitHostPort(r.addrs[s.to])
	if err != nil {
		return 0, err
	}
	_, err = r.nodes[s.from].Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, list := range lists {
			keys := list.(*redis.StringSliceCmd).Val()
			if len(keys) == 0 {
				continue
			}
			args := []any{"migrate", host, port, "", 0, 5000, "keys"}
			for _, key := range keys[:(len(keys)+oneOf-1)/oneOf] {
				args = append(args, key)
				moved++
			}
			p.Do(ctx, args...)
		}
		return nil
	})
	return moved, err
}

// letWork waits until each worker has made about one more call. It gives up after a short time, because a worker
// may be blocked until a slot has finished moving.
func (r *resharding) letWork(ctx context.Context) {
	enough := r.calls.Load() + clientCount*workerCount
	_ = poll(ctx, 30*time.Millisecond, func() (bool, error) { return r.calls.Load() >= enough, nil })
}

// awaitEpoch waits until all nodes know the current config epoch of the new master. A node that has missed this epoch
// could believe an outdated message from the old master, and assign the slots to the old master again.
func (r *resharding) awaitEpoch(ctx context.Context, s *shift) error {
	return poll(ctx, 10*time.Second, func() (bool, error) {
		epochs := make(map[string]bool)
		for _, node := range r.nodes {
			nodes, err := node.ClusterNodes(ctx).Result()
			if err != nil {
				return false, err
			}
			for line := range strings.Lines(nodes) {
				if f := strings.Fields(line); len(f) > 6 && f[0] == r.ids[s.to] {
					epochs[f[6]] = true
				}
			}
		}
		return len(epochs) == 1, nil
	})
}

// poll waits until the function `done` returns true.
func poll(ctx context.Context, atMost time.Duration, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, atMost)
	defer cancel()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
