package slotmap_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/slotmap"
)

// TestCacheNeverGoesBackwards compares a Cache with a model that knows how old each piece of information is. Slots move
// while commands get MOVED replies and refreshes run. Messages arrive after random delays.
func TestCacheNeverGoesBackwards(t *testing.T) {
	for name, addr := range map[string]func(slot uint16, epoch int) string{
		// In the first case, each move gives the slot a new address, so the test can tell old information from new.
		"owners never return": func(slot uint16, epoch int) string { return fmt.Sprintf("n%d-%d:1", slot, epoch) },
		"owners return":       func(slot uint16, epoch int) string { return fmt.Sprintf("n%d:1", (int(slot)+epoch)%3) },
	} {
		t.Run(name, func(t *testing.T) {
			testseed.Run(t, 3, func(t *testing.T, seed uint64) {
				synctest.Test(t, func(t *testing.T) { newWorld(t, seed, addr).run(1000) })
			})
		})
	}
}

const testedSlots = 6

// A world contains a cluster, the replies in flight, the Cache, and a model of the Cache's expected content.
type world struct {
	*testing.T
	rnd  *rand.Rand
	addr func(slot uint16, epoch int) string
	now  int // the current step, counted from 1

	epochs  [testedSlots]int // number of times that each slot has moved in the cluster
	replies []movedReply
	cache   *slotmap.Cache
	gate    *gate

	refresh *[testedSlots]int // the result of the running refresh: one epoch per slot; nil if no refresh is running
	read    bool              // the running refresh has read the state of the cluster
	known   [testedSlots]knowledge
	maps    []dated
	last    *slotmap.Map
}

// knowledge describes what the test expects the Cache to know about one slot.
type knowledge struct {
	addr    string
	epoch   int  // epoch that the slot had when the cluster reported addr as its master
	changed int  // the slot's epoch (its number of moves) when the cluster reported addr
	moved   bool // a MOVED reply came since the running refresh began
}

// dated contains a Map that may be used to route commands. The field `at` is the step of the test at which
// this Map was current.
type dated struct {
	m  *slotmap.Map
	at int
}

// movedReply is a MOVED reply that has not reached the Cache yet.
type movedReply struct {
	slot  uint16
	epoch int
	from  dated
}

func newWorld(t *testing.T, seed uint64, addr func(uint16, int) string) *world {
	w := &world{T: t, rnd: rand.New(rand.NewPCG(seed, 0)), addr: addr, gate: newGate()}
	w.cache = slotmap.NewCache(w.gate.source, slotmap.CacheOptions{Period: -1, Timeout: -1})
	t.Cleanup(w.cache.Close)
	w.begin()
	w.finish()
	return w
}

func (w *world) run(steps int) {
	for w.now = 1; w.now <= steps; w.now++ {
		before := w.known
		switch w.rnd.IntN(8) {
		case 0:
			w.epochs[w.rnd.IntN(testedSlots)]++
		case 1, 2:
			w.send()
		case 3, 4:
			w.deliver()
		case 5:
			w.remember()
		case 6:
			if w.refresh == nil {
				w.begin()
			} else {
				w.look()
			}
		case 7:
			if w.refresh != nil {
				w.finish()
			}
		}
		w.check(before)
	}
}

// send simulates a command that is routed with one of the stored Maps. If that Map has an outdated master for the
// slot, send records a MOVED reply.
func (w *world) send() {
	slot := uint16(w.rnd.IntN(testedSlots))
	from := w.maps[w.rnd.IntN(len(w.maps))]
	if from.m.Master(slot) != w.addr(slot, w.epochs[slot]) {
		w.replies = append(w.replies, movedReply{slot, w.epochs[slot], from})
	}
}

// deliver passes one of the MOVED replies in flight to the Cache.
func (w *world) deliver() {
	if len(w.replies) == 0 {
		return
	}
	i := w.rnd.IntN(len(w.replies))
	f := w.replies[i]
	w.replies = append(w.replies[:i], w.replies[i+1:]...)

	k, addr := &w.known[f.slot], w.addr(f.slot, f.epoch)
	confirmed := k.addr == addr
	applies := !confirmed && k.changed <= f.from.at
	if confirmed || applies {
		k.moved = w.refresh != nil
	}
	if applies {
		k.addr, k.epoch, k.changed = addr, f.epoch, w.now
	}
	require.Equal(w, applies, w.cache.Moved(f.slot, addr, f.from.m))
}

// remember stores the current Map, so that later commands can still be routed with it. At most five Maps are stored.
func (w *world) remember() {
	w.maps = append(w.maps, dated{w.cache.Load(), w.now})
	if len(w.maps) > 5 {
		i := w.rnd.IntN(len(w.maps))
		w.maps = append(w.maps[:i], w.maps[i+1:]...)
	}
}

func (w *world) begin() {
	begin(w.cache)
	w.refresh, w.read = new([testedSlots]int), false
	for slot := range w.known {
		w.known[slot].moved = false
	}
}

// look lets the running refresh read the current state of the cluster, unless it has already done so.
func (w *world) look() {
	if !w.read {
		*w.refresh, w.read = w.epochs, true
	}
}

func (w *world) finish() {
	w.look()
	var slots []any
	for slot, epoch := range w.refresh {
		addr := w.addr(uint16(slot), epoch)
		slots = append(slots, entry(int64(slot), int64(slot), node(addr[:len(addr)-2], 1, "")))
		k := &w.known[slot]
		if k.moved {
			continue
		}
		k.epoch = epoch
		if k.addr != addr {
			k.addr, k.changed = addr, w.now
		}
	}
	w.gate.answer(mustParse(w, slots...), nil)
	w.refresh = nil
	w.remember()
}

func (w *world) check(before [testedSlots]knowledge) {
	if m := w.cache.Load(); m != w.last {
		requireSound(w, m)
		w.last = m
	}
	for slot, k := range w.known {
		require.Equal(w, k.addr, w.cache.Load().Master(uint16(slot)), "slot %d at step %d", slot, w.now)
		if w.addr(0, 0) != w.addr(0, 3) { // skip this check in the test case "owners return": there, the Cache cannot always tell an old reply from a new one
			require.GreaterOrEqual(w, k.epoch, before[slot].epoch, "slot %d at step %d", slot, w.now)
		}
	}
}
