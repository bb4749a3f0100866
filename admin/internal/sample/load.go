package sample

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// maxListing limits how many keys of one slot are listed for the sample, because a long reply blocks the node.
const maxListing = 20000

// sampledAtOnce limits the keys that one pipeline lists or measures for the sample. A node lists them without serving
// another client in between, and a larger number saves little time.
const sampledAtOnce = 4096

// trafficInterval is how long MeasureTraffic watches the counters.
const trafficInterval = time.Second

// Load holds the measured load of each slot. The slices are indexed by slot.
type Load struct {
	Keys, Bytes []float64
	Traffic     []float64 // each slot's fraction of the cluster's traffic
	Sampled     [][]Key
	SlotStats   bool // true if the field Traffic comes from CLUSTER SLOT-STATS; false if it is an estimate

	cluster *survey.Cluster
	counts  map[*survey.Node]map[int][]int64 // for each master and database, the keys in each of the master's slots
}

// SkipForbidden makes the measurements of c leave out the databases that the user may not select, and returns them.
func SkipForbidden(ctx context.Context, c *survey.Cluster) (skipped []int) {
	for _, n := range c.Serving() {
		for _, db := range n.Info.DatabasesToSearch()[1:] {
			if _, err := n.LacksDatabase(ctx, db); link.Unavailable(err) {
				delete(n.Info, fmt.Sprint("db", db))
				skipped = append(skipped, db)
			}
		}
	}
	slices.Sort(skipped)
	return slices.Compact(skipped)
}

// CountAll counts the keys of all slots.
func CountAll(ctx context.Context, c *survey.Cluster) (*Load, error) {
	column := func() []float64 { return make([]float64, hashtag.Slots) }
	l := &Load{cluster: c, Keys: column(), Bytes: column(), Traffic: column(), Sampled: make([][]Key, hashtag.Slots)}
	l.counts = map[*survey.Node]map[int][]int64{}
	for _, master := range c.Serving() {
		l.counts[master] = map[int][]int64{}
	}
	return l, retry.Each(c.Serving(), func(_ int, master *survey.Node) error {
		slots := c.SlotsOf(master)
		for _, db := range master.Info.DatabasesToSearch() {
			counts, err := countIn(ctx, master.In(db), slots)
			if err != nil {
				return err
			}
			l.counts[master][db] = counts
			for i, n := range counts {
				l.Keys[slots[i]] += float64(n)
			}
		}
		return nil
	})
}

// MeasureMemory estimates the memory of each slot from about `samples` keys per shard. It reads from a replica if
// there is one.
//
// It lists the same fraction of the keys of each slot. It does not use SCAN, because newer servers scan one slot after
// another, so a partial scan covers only some of the slots.
func (l *Load) MeasureMemory(ctx context.Context, samples, perSecond int64) error {
	return retry.Each(l.cluster.Serving(), func(_ int, master *survey.Node) error {
		pace := &retry.Pace{PerSecond: perSecond}
		fraction := min(1, float64(samples)/float64(max(1, master.Info.Keys())))
		for _, db := range master.Info.DatabasesToSearch() {
			if err := l.measureDatabase(ctx, master, db, fraction, pace); err != nil {
				return err
			}
		}
		return nil
	})
}

// measureDatabase adds the memory that the slots of a master have in one database.
func (l *Load) measureDatabase(ctx context.Context, master *survey.Node, db int, fraction float64, pace *retry.Pace) error {
	n, owned := append(l.cluster.SyncedReplicas(master), master)[0], l.cluster.SlotsOf(master)
	counts := l.counts[master][db]
	var slots []uint16
	var sizes []int64
	countOf := make([]int64, hashtag.Slots)
	for i, slot := range owned {
		if size := min(maxListing, int64(math.Ceil(float64(counts[i])*fraction))); size > 0 {
			slots, sizes, countOf[slot] = append(slots, slot), append(sizes, size), counts[i]
		}
	}
	atOnce := min(max(pace.PerSecond/40, 256), sampledAtOnce) // at a low rate, a larger part would be a burst
	var m measurer
	for len(slots) > 0 {
		length, _ := Fit(sizes, atOnce)
		keys, err := list(ctx, n, db, slots[:length], func(i int) int64 { return sizes[i] })
		for part := range slices.Chunk(keys, int(atOnce)) {
			if err == nil {
				err = cmp.Or(pace.Wait(ctx, len(part)), m.measure(ctx, n, part, false, len(part)))
			}
		}
		if err != nil {
			return err
		}
		for len(keys) > 0 {
			slot, end := keys[0].Slot, 1
			for end < len(keys) && keys[end].Slot == slot {
				end++
			}
			l.Sampled[slot] = append(keys[:end:end], l.Sampled[slot]...) // copies only if another database has keys too
			l.Bytes[slot] += float64(Estimate(keys[:end], countOf[slot]))
			keys = keys[end:]
		}
		slots, sizes = slots[length:], sizes[length:]
	}
	return nil
}

// MeasureTraffic measures the traffic of each slot for one second. It uses per-slot CPU time if all masters track
// it. Otherwise it divides each master's command count among its slots in proportion to their key counts.
func (l *Load) MeasureTraffic(ctx context.Context) error {
	masters := l.cluster.Serving()
	before, err := readCounters(ctx, masters)
	if err = cmp.Or(err, sleep.For(ctx, trafficInterval)); err != nil {
		return err
	}
	after, err := readCounters(ctx, masters)
	if err != nil {
		return err
	}
	l.SlotStats = !slices.ContainsFunc(slices.Concat(before, after), func(c counters) bool { return len(c.cpu) == 0 })
	var total float64
	for i, master := range masters {
		perKey := float64(max(0, after[i].commands-before[i].commands)) / float64(max(1, master.Info.Keys()))
		for _, slot := range l.cluster.SlotsOf(master) {
			l.Traffic[slot] = perKey * l.Keys[slot]
			if l.SlotStats {
				l.Traffic[slot] = float64(max(0, after[i].cpu[slot]-before[i].cpu[slot]))
			}
			total += l.Traffic[slot]
		}
	}
	for slot := range l.Traffic {
		l.Traffic[slot] /= cmp.Or(total, 1)
	}
	return nil
}

type counters struct {
	commands int64
	cpu      map[uint16]int64
}

func readCounters(ctx context.Context, masters []*survey.Node) ([]counters, error) {
	all := make([]counters, len(masters))
	return all, retry.Each(masters, func(i int, n *survey.Node) error {
		replies, err := n.Try(ctx, link.Cmd{"INFO", "stats"}, BusiestSlots(1))
		if err != nil {
			return err
		}
		all[i].commands = survey.ParseInfo(replies[0].Text).Int("total_commands_processed")
		if replies[1].Err == nil {
			all[i].cpu, err = cpuOfSlots(ctx, n)
		}
		return cmp.Or(replies[0].Err, err)
	})
}

// cpuOfSlots asks for a few slots at a time. The reply for all slots has up to 2 MB, and makes a full node evict keys until
// it is sent.
func cpuOfSlots(ctx context.Context, n *survey.Node) (map[uint16]int64, error) {
	cpu := map[uint16]int64{}
	for part := range slices.Chunk(slotset.Expand(n.Slots), 256) {
		reply, err := n.Do(ctx, "CLUSTER", "SLOT-STATS", "SLOTSRANGE", part[0], part[len(part)-1])
		if err != nil {
			return nil, err
		}
		for slot, stats := range SlotStats(reply) {
			cpu[slot] = stats.Field("cpu-usec").Int
		}
	}
	return cpu, nil
}

// BusiestSlots returns the command that lists slots by CPU time. The command fails on servers that do not track
// CPU time per slot.
func BusiestSlots(limit int) link.Cmd {
	return link.Cmd{"CLUSTER", "SLOT-STATS", "ORDERBY", "cpu-usec", "LIMIT", limit}
}

// SlotStats iterates over a reply to CLUSTER SLOT-STATS. It yields each slot with its statistics.
func SlotStats(reply link.Reply) iter.Seq2[uint16, link.Reply] {
	return func(yield func(uint16, link.Reply) bool) {
		for _, row := range reply.List {
			if len(row.List) == 2 && !yield(uint16(row.List[0].Int), row.List[1]) {
				return
			}
		}
	}
}
