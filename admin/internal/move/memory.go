package move

import (
	"context"
	"errors"
	"fmt"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// This file keeps a move from evicting keys. The keys count toward the maxmemory of the target, and the requests and
// replies toward that of the source.

// Evictions says which masters may evict keys during a move, and counts the evictions of the others.
type Evictions struct {
	allowed  bool
	evicting map[string]bool // the IDs of the nodes in shards that evict anyway
	caches   map[string]bool // those of them that may evict any key

	counted *survey.Cluster // has the counters from before the plan first read a key, or from the end of the last run
}

// NewEvictions judges the cluster before the move. Later, its masters may no longer look full.
func NewEvictions(ctx context.Context, c *survey.Cluster, allowed bool) *Evictions {
	e := &Evictions{allowed: allowed, evicting: map[string]bool{}, caches: map[string]bool{}, counted: c}
	relief := c.Relief(ctx)
	for _, master := range c.Masters() {
		evicting, cache := c.EvictsAnyway(master, relief), c.IsCache(master, relief)
		for _, id := range c.ShardOf(master) {
			e.evicting[id], e.caches[id] = evicting, cache
		}
	}
	return e
}

// Accepts reports whether the move may fill the master n until it evicts keys.
func (e *Evictions) Accepts(n *survey.Node) bool { return e.allowed || e.caches[n.ID] }

// expects reports whether n may evict keys for the commands of the move, and for its own clients.
func (e *Evictions) expects(n *survey.Node) bool { return e.allowed || e.evicting[n.ID] }

// check returns an error if one of the masters has evicted keys, although it did not do so before. Only the end of a
// move checks that: to stop earlier would leave the source full.
func (e *Evictions) check(c *survey.Cluster, involved func(*survey.Node) bool) (err error) {
	for _, n := range c.Masters() {
		before := e.counted.ByID[n.ID]
		if !before.Up() || processOf(before) != processOf(n) || e.expects(n) || !involved(n) {
			continue
		}
		if evicted := n.Info.Int("evicted_keys") - before.Info.Int("evicted_keys"); evicted > 0 {
			err = errors.Join(err, fmt.Errorf("%w: %v has evicted %d keys during the move: %s", ErrDataAtRisk, n, evicted, advice.StopEvictions))
		}
	}
	e.counted = c
	return err
}

// listing returns how many keys of a slot to list at once: `wanted`, or fewer if the source would have to evict keys. The
// listed keys also limit the commands that measure and move them.
func (p *pair) listing(wanted int64) int64 {
	// A name is in memory several times, up to openSlots slots are listed together, and a preview runs beside a MIGRATE.
	const bytesPerKey = 4 << 10
	if p.Evictions.expects(p.from) || !p.from.Info.CanEvict() {
		return wanted
	}
	return min(wanted, max(minBatch, (p.from.Info.Headroom()-survey.SessionBytes)/bytesPerKey))
}

// CheckSource refuses a source that would evict keys merely to run the commands of a move. It must come before the first
// of them.
func (e *Evictions) CheckSource(ctx context.Context, n *survey.Node) error {
	// Measured on Redis 8.8: the first call of a command allocates a histogram of its latencies, and a move adds two connections.
	const histogramBytes, connectionBytes = 25_000, 20_000
	if e.expects(n) || !n.Info.CanEvict() || n.Info.Headroom() >= survey.SessionBytes {
		return nil
	}
	now, err := n.WithCounters(ctx)
	if err != nil {
		return err
	}
	need := int64(2 * connectionBytes)
	for _, command := range []string{"config|get", "cluster|countkeysinslot", "cluster|getkeysinslot", "memory|usage", "cluster|setslot", "migrate"} {
		if now.Info.Calls(command) == 0 {
			need += histogramBytes
		}
	}
	if left := n.Info.Headroom(); left < need {
		return fmt.Errorf("%w: %v has only %d bytes left below maxmemory, and would evict keys to run the move: %s", ErrNoMemory, n, left, advice.StopEvictions)
	}
	return nil
}

func (p *pair) checkMemory(need int64) error {
	if room := p.to.Info.Room(); need > room && !p.Evictions.Accepts(p.to) {
		return retry.Finalf("%w: the next keys need %d bytes, and %v can safely take %d below its maxmemory: %s", ErrNoMemory, need, p.to, room, advice.MoreMemory)
	}
	return nil
}

func (p *pair) checkJobMemory(ctx context.Context, g group) error {
	if p.Evictions.Accepts(p.to) || p.to.Info.Int("maxmemory") == 0 {
		return nil
	}
	keys, err := sample.ListInParts(ctx, p.from, g.slots, g.counts, p.listing(firstListing))
	if err == nil {
		err = sample.Measure(ctx, p.from, keys, false)
	}
	if err != nil {
		return err
	}
	return p.checkMemory(sample.Estimate(keys, g.keys))
}
