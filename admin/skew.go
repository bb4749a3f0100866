package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
)

const (
	defaultSamples    = 20000
	defaultSampleRate = 10000
)

// SkewOptions are the options of Skew.
type SkewOptions struct {
	Samples       int64 // number of keys to measure in each shard; defaults to 20,000. At least one key of each slot is measured
	KeysPerSecond int64 // maximum number of keys to measure per second in each shard; defaults to 10,000
	Top           int   // length of the lists of slots, keys and tags; defaults to 10

	// SkipTraffic saves the second for which Skew watches the traffic. All figures of traffic are then 0.
	SkipTraffic bool
}

// Skew shows how evenly the load is spread. The lists of slots, keys and tags are in descending order.
type Skew struct {
	Shards []ShardLoad `json:"shards"`

	// Imbalance is the load of the most loaded shard divided by the mean. It is 1 for an even spread, and 0 without load.
	Imbalance map[Measure]float64 `json:"imbalance"`

	BigSlots []SlotLoad `json:"big_slots"`
	HotSlots []SlotLoad `json:"hot_slots"` // empty unless the servers have cluster-slot-stats-enabled
	BigKeys  []KeyLoad  `json:"big_keys"`  // the largest keys of the sample
	Tags     []KeyLoad  `json:"tags"`      // the hash tags with the most memory
	Sampled  int64      `json:"sampled"`   // number of measured keys

	// SkippedDatabases have keys, but are not counted, because the ACL user may not select them.
	SkippedDatabases []int `json:"skipped_databases,omitempty"`
}

// ShardLoad is the load of a shard. ID and Addr are those of its master.
type ShardLoad struct {
	ID      string  `json:"id"`
	Addr    string  `json:"addr"`
	Slots   int     `json:"slots"`
	Keys    int64   `json:"keys"`
	Bytes   int64   `json:"bytes"`
	Traffic float64 `json:"traffic"` // fraction of the traffic of the cluster
}

// SlotLoad is the load of a slot.
type SlotLoad struct {
	Slot    uint16  `json:"slot"`
	Addr    string  `json:"addr"`
	Keys    int64   `json:"keys"`
	Bytes   int64   `json:"bytes"`
	Traffic float64 `json:"traffic"` // fraction of the traffic of the cluster
}

// KeyLoad is the size of a key, or of all keys with one hash tag.
type KeyLoad struct {
	Name  string `json:"name"`
	Slot  uint16 `json:"slot"`
	Keys  int64  `json:"keys"`
	Bytes int64  `json:"bytes"`
	DB    int    `json:"db,omitempty"` // the database of a key; 0 for a hash tag, which counts all databases
}

// Skew measures the load of shards and slots, and finds the keys and hash tags that cause the load. It counts
// all databases.
//
// The key counts of shards and slots are exact. Sizes are estimated from a sample of keys, so Skew can miss a big
// key. The sample is read from replicas where possible.
//
// Unless SkipTraffic is set, traffic is measured for one second. Skew uses the CPU time of each slot if the
// servers track it. Otherwise it counts the commands of each master.
func (a *Admin) Skew(ctx context.Context, opts SkewOptions) (_ *Skew, err error) {
	defer func() { err = failed("skew", err) }()
	if opts.Samples < 0 || opts.KeysPerSecond < 0 || opts.Top < 0 {
		return nil, errors.New("the options Samples, KeysPerSecond and Top must not be negative")
	}
	c, err := a.look(ctx)
	if err != nil {
		return nil, err
	}
	s := &Skew{SkippedDatabases: sample.SkipForbidden(ctx, c)}
	load, err := sample.CountAll(ctx, c)
	if err = cmp.Or(c.Covered(), err); err != nil {
		return nil, err
	}
	if !opts.SkipTraffic {
		if err := load.MeasureTraffic(ctx); err != nil {
			return nil, err
		}
	}
	if err := load.MeasureMemory(ctx, cmp.Or(opts.Samples, defaultSamples), cmp.Or(opts.KeysPerSecond, defaultSampleRate)); err != nil {
		return nil, err
	}
	for _, master := range c.Serving() {
		s.addShard(master, c.SlotsOf(master), load)
		s.keepTop(cmp.Or(opts.Top, 10))
	}
	s.BigKeys = bigKeys(load, cmp.Or(opts.Top, 10))
	s.Imbalance = map[Measure]float64{
		BySlots:   s.imbalance(func(l ShardLoad) float64 { return float64(l.Slots) }),
		ByKeys:    s.imbalance(func(l ShardLoad) float64 { return float64(l.Keys) }),
		ByMemory:  s.imbalance(func(l ShardLoad) float64 { return float64(l.Bytes) }),
		ByTraffic: s.imbalance(func(l ShardLoad) float64 { return l.Traffic }),
	}
	return s, nil
}

func (s *Skew) addShard(master *survey.Node, slots []uint16, load *sample.Load) {
	shard := ShardLoad{ID: master.ID, Addr: master.Addr, Slots: len(slots)}
	for _, slot := range slots {
		l := SlotLoad{slot, master.Addr, int64(load.Keys[slot]), int64(load.Bytes[slot]), load.Traffic[slot]}
		shard.Keys, shard.Bytes, shard.Traffic = shard.Keys+l.Keys, shard.Bytes+l.Bytes, shard.Traffic+l.Traffic
		if l.Keys > 0 {
			s.BigSlots = append(s.BigSlots, l)
			s.addKeys(l, load.Sampled[slot])
		}
		if load.SlotStats && l.Traffic > 0 {
			s.HotSlots = append(s.HotSlots, l)
		}
	}
	s.Shards = append(s.Shards, shard)
}

func (s *Skew) addKeys(slot SlotLoad, keys []sample.Key) {
	s.Sampled += int64(len(keys))
	tagged := map[string][]sample.Key{}
	for _, key := range keys {
		if tag := hashtag.Extract(key.Name); tag != key.Name && tag != "" {
			tagged[tag] = append(tagged[tag], key)
		}
	}
	for tag, some := range tagged {
		count := slot.Keys * int64(len(some)) / int64(len(keys))
		s.Tags = append(s.Tags, KeyLoad{Name: tag, Slot: slot.Slot, Keys: count, Bytes: sample.Estimate(some, count)})
	}
}

func (s *Skew) keepTop(n int) {
	s.BigSlots = top(s.BigSlots, n, func(l SlotLoad) int64 { return l.Bytes })
	s.HotSlots = top(s.HotSlots, n, func(l SlotLoad) float64 { return l.Traffic })
	s.Tags = top(s.Tags, n, func(l KeyLoad) int64 { return l.Bytes })
}

// bigKeys returns the n largest keys of the sample. It keeps at most 2n candidates, because the sample can be large.
func bigKeys(load *sample.Load, n int) (keys []KeyLoad) {
	size := func(l KeyLoad) int64 { return l.Bytes }
	toBeat := int64(-1)
	for _, sampled := range load.Sampled {
		for _, key := range sampled {
			if key.Bytes > toBeat {
				keys = append(keys, KeyLoad{key.Name, key.Slot, 1, key.Bytes, key.DB})
			}
			if len(keys)/2 >= n {
				keys = top(keys, n, size)
				toBeat = keys[n-1].Bytes
			}
		}
	}
	return top(keys, n, size)
}

func top[T any, V cmp.Ordered](items []T, n int, value func(T) V) []T {
	slices.SortFunc(items, func(a, b T) int { return cmp.Compare(value(b), value(a)) })
	return append([]T{}, items[:min(n, len(items))]...)
}

func (s *Skew) imbalance(value func(ShardLoad) float64) float64 {
	var sum, most float64
	for _, shard := range s.Shards {
		sum, most = sum+value(shard), max(most, value(shard))
	}
	return most * float64(len(s.Shards)) / cmp.Or(sum, 1)
}
