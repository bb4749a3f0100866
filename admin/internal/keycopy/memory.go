package keycopy

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/move"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// This file keeps a copy from evicting keys. Both the values that a server receives and its replies to DUMP count towards
// its maxmemory.

// A room has the bytes that each master can still take.
type room struct {
	cluster *survey.Cluster
	free    map[*survey.Node]int64
	taken   time.Time
}

// take subtracts the worst case of a key from the room of its master, and reports whether it fits. If `alone` is set, it
// is enough that the estimate fits. At a master that would evict keys, the last 10 % of maxmemory must then cover its error.
func (r *room) take(key string, payload []byte, alone bool) bool {
	const keyOverhead = 100
	master := r.cluster.Owner[hashtag.Slot(key)]
	free := r.free[master]
	if free == math.MaxInt64 {
		return true
	}
	likely, worst := rdb.Footprint(payload)
	name := int64(len(key) + keyOverhead)
	forEstimate := free
	if free > 0 && master.Info.HasEvictionPolicy() {
		forEstimate = master.Info.FreeMemory()
	}
	if name+worst > free && (!alone || name+likely > forEstimate) {
		return false
	}
	r.free[master] = free - name - worst
	return true
}

// errNoRoom tells the refusal of admit from that of a server, which concerns an earlier batch.
var errNoRoom = fmt.Errorf("%w", move.ErrNoMemory)

// admit returns how many of n keys can be written now, beginning with the first. `item` returns a key and its payload.
// If the first key does not fit into its master, the error wraps errNoRoom, and ends with `remedy`.
func (t *Target) admit(ctx context.Context, n int, item func(i int) (string, []byte), remedy string) (fitting int, err error) {
	fill := func(fresh bool) {
		for ; fitting < n; fitting++ {
			if key, payload := item(fitting); !t.room.take(key, payload, fresh && fitting == 0) {
				return
			}
		}
	}
	if t.AllowEviction {
		return n, nil
	}
	if time.Since(t.room.taken) < 10*time.Second {
		fill(false)
	}
	if fitting == n {
		return n, nil
	}
	if err := t.window.drain(); err != nil { // the masters must have all earlier keys before they tell their memory
		return 0, err
	}
	// The keys so far were counted with their worst case, so the masters probably have more room.
	err = t.Surveyor.Until(ctx, func(c *survey.Cluster) error {
		t.room = room{cluster: c, free: map[*survey.Node]int64{}, taken: time.Now()}
		for _, master := range c.Serving() {
			t.room.free[master] = master.Info.Room()
			if t.unused && !master.Info.HasEvictionPolicy() { // it refuses what does not fit, and no client needs the rest
				t.room.free[master] = math.MaxInt64
			}
		}
		fitting = 0
		if fill(true); fitting > 0 {
			return nil
		}
		key, _ := item(0)
		if master := c.Owner[hashtag.Slot(key)]; master.Up() {
			return retry.Finalf("%w: %v would come too close to its maxmemory: %s", errNoRoom, master, remedy)
		}
		return c.Covered()
	})
	return fitting, err
}

// A Side names one end of a copy in errors.
type Side string

// The ends of a copy.
const (
	AtSource Side = "the source"
	AtTarget Side = "this cluster"
)

// A Gauge follows the memory of one side of a copy.
type Gauge struct {
	store   Store
	side    Side
	allowed bool // the caller accepts evictions

	began, now Servers
	asked      time.Time
}

// NewGauge returns a Gauge that counts the evictions since the state `began`.
func (t *Target) NewGauge(store Store, side Side, began Servers) *Gauge {
	return &Gauge{store: store, side: side, allowed: t.AllowEviction, began: began, now: began}
}

// poll is like Check, but asks only servers that have a maxmemory, and at most once a second.
func (g *Gauge) poll(ctx context.Context) error {
	limited := slices.ContainsFunc(g.now, func(info survey.Info) bool { return info.Int("maxmemory") > 0 })
	if !limited || time.Since(g.asked) < time.Second {
		return nil
	}
	return g.Check(ctx)
}

// Check returns an error if a server has evicted keys, unless that is allowed or it was already evicting.
func (g *Gauge) Check(ctx context.Context) error {
	now, err := g.store.Servers(ctx)
	if err != nil {
		return err
	}
	g.now, g.asked = now, time.Now()
	var evicted int64
	for _, info := range now {
		if before := g.began.same(info); before != nil && g.protects(info) {
			evicted += max(0, info.Int("evicted_keys")-before.Int("evicted_keys"))
		}
	}
	if evicted > 0 {
		return retry.Finalf("%w: %s has evicted %d keys during the copy: %s", member.ErrDataAtRisk, g.side, evicted, advice.StopEvictions)
	}
	return nil
}

// protects reports whether the server must not evict keys. A cache that was full and evicting before the copy began
// goes on evicting, whatever the copy does.
// A source need not be full at that moment: the copy adds nothing to it, so its clients have filled it again.
func (g *Gauge) protects(server survey.Info) bool {
	before := g.began.same(server)
	evicting := (before.FreeMemory() == 0 || g.side == AtSource) && before.HasEvicted()
	return !g.allowed && !evicting
}

// readLimits returns two sizes of values: how much one pipeline should read, and the largest value that can be read
// without an eviction.
func (g *Gauge) readLimits() (batch, single int64) {
	batch, single = batchBytes, math.MaxInt64
	for _, info := range g.now {
		limit := info.Int("maxmemory")
		if limit == 0 {
			continue
		}
		share := info.Headroom() / 4 // the sizes are estimates, and clients need memory too
		if info.CanEvict() && g.protects(info) {
			single = min(single, info.Headroom())
		} else {
			share = max(share, limit/256) // a full server would otherwise be read key by key
		}
		batch = min(batch, share)
	}
	return batch, single
}

// scanCount returns how many names one SCAN should return: the default of ScanAll, or fewer near maxmemory.
func (g *Gauge) scanCount() int {
	batch, _ := g.readLimits()
	return max(batchKeys, int(batch*10_000/batchBytes))
}

// CheckHeadroom returns an error if a server is so full that even the smallest commands would evict keys.
func (g *Gauge) CheckHeadroom() error {
	if _, single := g.readLimits(); single < survey.SessionBytes {
		return retry.Finalf("%w: %s has only %d bytes left below maxmemory, and would evict keys: %s", move.ErrNoMemory, g.side, single, advice.StopEvictions)
	}
	return nil
}

// checkReadable returns an error if reading a value of this size would evict keys.
func (g *Gauge) checkReadable(key string, size int64) error {
	if _, single := g.readLimits(); size > single {
		return retry.Finalf("%w: %s would evict keys to send %.200q, which has %d bytes, with %d left below maxmemory: %s",
			move.ErrNoMemory, g.side, key, size, single, advice.StopEvictions)
	}
	return nil
}

// leading returns how many of n items make a batch of at most `limit` bytes. A larger item is a batch of its own.
func leading(n int, limit int64, size func(i int) int64) int {
	for i := range n {
		if limit -= size(i); limit < 0 {
			return max(i, 1)
		}
	}
	return n
}
