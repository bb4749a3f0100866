//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

// A worker keeps making calls during the resharding. Every call must succeed.
type worker struct {
	*resharding
	client *slotmesh.Client
	random *rand.Rand
	own    []*movingSlot
	calls  atomic.Int64   // number of calls
	made   map[string]int // number of calls of each kind
	texts  int            // number of values that w.text has generated
}

var workerCalls = []struct {
	name string
	call func(*worker, context.Context) error
}{
	{"GET", (*worker).get},
	{"INCR", (*worker).incr},
	{"100-key MGET", (*worker).mget},
	{"100-key MSET", (*worker).mset},
	{"pipeline", (*worker).pipeline},
	{"transaction", (*worker).transaction},
	{"native MSET", (*worker).native},
	{"native MGET", (*worker).pair},
}

// work makes calls until the test stops the worker or a call fails.
func (w *worker) work(ctx context.Context) error {
	for !w.stop.Load() {
		kind := workerCalls[w.random.IntN(len(workerCalls))]
		call, cancel := context.WithTimeout(ctx, 10*time.Second)
		err := kind.call(w, call)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", kind.name, err)
		}
		w.made[kind.name]++
		w.calls.Add(1)
		w.resharding.calls.Add(1)
	}
	return nil
}

// any returns a random slot. While slots are migrating, it returns one of the migrating slots with a
// probability of at least 1/30.
func (w *worker) any() *movingSlot {
	if s := w.current.Load(); s != nil && w.random.IntN(30) == 0 {
		return s.slots[w.random.IntN(len(s.slots))]
	}
	return w.slots[w.random.IntN(len(w.slots))]
}

// mine returns n random slots that belong to the worker. It favors a slot that is migrating: if the
// worker has such a slot, the result includes one with a probability of at least 1/8.
func (w *worker) mine(n int) (slots []*movingSlot) {
	if s := w.current.Load(); s != nil && w.random.IntN(8) == 0 {
		for _, slot := range s.slots {
			if slot.owner == w && len(slots) == 0 {
				slots = append(slots, slot)
			}
		}
	}
	for len(slots) < n {
		slot := w.own[w.random.IntN(len(w.own))]
		if !slices.Contains(slots, slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

func (w *worker) get(ctx context.Context) error {
	key, there := w.any().value(w.random)
	return wantValue(w.client.Get(ctx, key), there)
}

// wantValue checks the reply to a GET. In this test, the value of a key is the key's own name. If `there` is false,
// the key may be missing.
func wantValue(cmd *redis.StringCmd, there bool) error {
	got, err := cmd.Result()
	if err == redis.Nil && !there {
		return nil
	}
	if key := cmd.Args()[1]; err == nil && got != key {
		err = fmt.Errorf("%v: got %q", key, got)
	}
	return err
}

// wantCount checks the reply to INCR.
func wantCount(cmd *redis.IntCmd, want int) error {
	got, err := cmd.Result()
	if err == nil && got != int64(want) {
		err = fmt.Errorf("%v: got %d, want %d", cmd.Args()[1], got, want)
	}
	return err
}

func (w *worker) incr(ctx context.Context) error {
	s := w.mine(1)[0]
	s.n++
	return wantCount(w.client.Incr(ctx, s.key("n", 0)), s.n)
}

func (w *worker) mget(ctx context.Context) error {
	keys, want := make([]string, 100), make([]string, 100)
	for i := range keys {
		key, there := w.any().value(w.random)
		if keys[i] = key; there {
			want[i] = key
		}
	}
	return w.read(ctx, keys, want)
}

// read fetches the keys with batch.MGet and checks their values. If want[i] is "", keys[i] must not exist.
func (w *worker) read(ctx context.Context, keys, want []string) error {
	values, err := batch.MGet(ctx, w.client, keys)
	if err != nil {
		return err
	}
	for i, key := range keys {
		if got, ok := values.At(i); got != want[i] || ok != (want[i] != "") {
			return fmt.Errorf("%s: got %q, %v, want %q", key, got, ok, want[i])
		}
	}
	return nil
}

// text returns a value that was never stored before.
func (w *worker) text() string {
	w.texts++
	return fmt.Sprint("text ", w.texts)
}

func (w *worker) mset(ctx context.Context) error {
	text := w.text()
	var keys []string
	var pairs []batch.Pair
	for _, s := range w.mine(100 / writtenKeys) {
		s.text = text
		for _, key := range s.written() {
			keys, pairs = append(keys, key), append(pairs, batch.Pair{Key: key, Value: text})
		}
	}
	if _, err := batch.MSet(ctx, w.client, pairs); err != nil {
		return err
	}
	return w.read(ctx, keys, slices.Repeat([]string{text}, len(keys)))
}

// pipeline sends INCRs and GETs for several slots.
func (w *worker) pipeline(ctx context.Context) error {
	type get struct {
		cmd   *redis.StringCmd
		there bool
	}
	var (
		incrs []*redis.IntCmd
		gets  []get
	)
	slots := w.mine(16)
	_, err := w.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for i, s := range slots {
			if i%2 == 0 {
				incrs = append(incrs, p.Incr(ctx, s.key("n", 0)))
				continue
			}
			key, there := s.value(w.random)
			gets = append(gets, get{p.Get(ctx, key), there})
		}
		return nil
	})
	if err != nil && err != redis.Nil {
		return err
	}
	for i, cmd := range incrs {
		slots[2*i].n++
		if err := wantCount(cmd, slots[2*i].n); err != nil {
			return err
		}
	}
	for _, g := range gets {
		if err := wantValue(g.cmd, g.there); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) transaction(ctx context.Context) error {
	s := w.mine(1)[0]
	cmds, err := w.client.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Incr(ctx, s.key("pair", 0))
		p.Incr(ctx, s.key("pair", 1))
		return nil
	})
	s.pair++
	for _, cmd := range cmds {
		if err == nil {
			err = wantCount(cmd.(*redis.IntCmd), s.pair)
		}
	}
	return err
}

// native writes all keys of one slot with one command, and then reads them.
func (w *worker) native(ctx context.Context) error {
	s := w.mine(1)[0]
	s.text = w.text()
	var pairs []any
	for _, key := range s.written() {
		pairs = append(pairs, key, s.text)
	}
	if err := w.client.MSet(ctx, pairs...).Err(); err != nil {
		return err
	}
	return w.read(ctx, s.written(), slices.Repeat([]string{s.text}, writtenKeys))
}

// pair reads two keys of a slot and checks that their values are equal. The two keys are always written
// together, in one transaction.
func (w *worker) pair(ctx context.Context) error {
	s := w.any()
	values, err := w.client.MGet(ctx, s.key("pair", 0), s.key("pair", 1)).Result()
	if err == nil && values[0] != values[1] {
		err = fmt.Errorf("half of a transaction in slot %d: %v", s.slot, values)
	}
	return err
}

// settled checks that the final values on the nodes agree with the results of the calls.
func (w *worker) settled(ctx context.Context) error {
	var keys, want []string
	add := func(key string, n int) {
		keys, want = append(keys, key), append(want, "")
		if n > 0 {
			want[len(want)-1] = strconv.Itoa(n)
		}
	}
	for _, s := range w.slots {
		add(s.key("n", 0), s.n)
		add(s.key("pair", 0), s.pair)
		add(s.key("pair", 1), s.pair)
		for i := range s.values {
			keys, want = append(keys, s.key("value", i)), append(want, s.key("value", i))
		}
		for _, key := range s.written() {
			keys, want = append(keys, key), append(want, s.text)
		}
	}
	return w.read(ctx, keys, want)
}
