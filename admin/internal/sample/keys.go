// Package sample counts and measures the keys of slots.
package sample

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
)

// LargeKey is the minimum size of a large key, in bytes.
const LargeKey = 1 << 20

// elements is the SAMPLES argument of MEMORY USAGE. It is a compromise: with the default of 5, the
// estimate can be wrong by a factor of 100, but sampling all elements would block the server.
const elements = "200"

// A Key is a key with its size in memory.
type Key struct {
	Name  string
	DB    int
	Slot  uint16
	Bytes int64
}

// String returns the quoted name, and the database unless it is 0.
func (k Key) String() string {
	if k.DB == 0 {
		return fmt.Sprintf("%.200q", k.Name)
	}
	return fmt.Sprintf("%.200q (database %d)", k.Name, k.DB)
}

// Count returns the number of keys that n has in each of the slots, in all databases that n.Info lists.
func Count(ctx context.Context, n *survey.Node, slots []uint16) ([]int64, error) {
	sums := make([]int64, len(slots))
	for _, db := range n.Info.DatabasesToSearch() {
		counts, err := countIn(ctx, n.In(db), slots)
		if err != nil {
			return nil, err
		}
		for i, count := range counts {
			sums[i] += count
		}
	}
	return sums, nil
}

func countIn(ctx context.Context, n link.Peer, slots []uint16) ([]int64, error) {
	replies, err := n.All(ctx, CountCmds(slots)...)
	return countsOf(replies), err
}

// CountCmds returns a command for each slot that counts its keys.
func CountCmds(slots []uint16) []link.Cmd {
	cmds := make([]link.Cmd, len(slots))
	for i, slot := range slots {
		cmds[i] = link.Cmd{"CLUSTER", "COUNTKEYSINSLOT", slot}
	}
	return cmds
}

func countsOf(replies []link.Reply) []int64 {
	counts := make([]int64, len(replies))
	for i, reply := range replies {
		counts[i] = reply.Int
	}
	return counts
}

// list returns up to limit(i) keys that each slots[i] has in one database, slot after slot, without their sizes.
func list(ctx context.Context, n *survey.Node, db int, slots []uint16, limit func(i int) int64) (keys []Key, err error) {
	cmds := make([]link.Cmd, len(slots))
	for i, slot := range slots {
		cmds[i] = link.Cmd{"CLUSTER", "GETKEYSINSLOT", slot, limit(i)}
	}
	replies, err := n.In(db).All(ctx, cmds...)
	var total int
	for _, reply := range replies {
		total += len(reply.List)
	}
	keys = slices.Grow(keys, total)
	for i, reply := range replies {
		for _, name := range reply.List {
			keys = append(keys, Key{Name: name.Text, DB: db, Slot: slots[i]})
		}
	}
	return keys, err
}

// listedAtOnce limits how many keys ListInParts requests in one pipeline. The limit is needed because the node serves
// no other client until it has answered the whole pipeline.
const listedAtOnce = 500

// ListInParts returns up to `limit` keys of each slot and database, without their sizes. It uses several pipelines if
// the slots have many keys. `counts` has the number of keys in each slot. The keys of one slot cannot be divided,
// because CLUSTER GETKEYSINSLOT has no cursor.
func ListInParts(ctx context.Context, n *survey.Node, slots []uint16, counts []int64, limit int64) (keys []Key, err error) {
	for len(slots) > 0 {
		length, _ := Fit(counts, listedAtOnce)
		for _, db := range n.Info.DatabasesToSearch() {
			part, err := list(ctx, n, db, slots[:length], func(int) int64 { return limit })
			if err != nil {
				return nil, err
			}
			keys = append(keys, part...)
		}
		slots, counts = slots[length:], counts[length:]
	}
	slices.SortStableFunc(keys, func(a, b Key) int { return a.DB - b.DB }) // a pipeline works on one database
	return keys, nil
}

// Each passes all keys that the slots have in database 0 to f, in parts and with their sizes. A slot with more than
// `limit` keys would block the node if it were listed at once, so its keys come from SCAN, if the user may run that.
func Each(ctx context.Context, n *survey.Node, slots []uint16, limit int64, f func([]Key) error) error {
	counts, err := Count(ctx, n, slots)
	if err != nil {
		return err
	}
	measure := func(keys []Key) error {
		if err := Measure(ctx, n, keys, false); err != nil {
			return err
		}
		return f(keys)
	}
	large := map[uint16]bool{}
	for len(slots) > 0 {
		length, count := Fit(counts, listedAtOnce)
		if count > limit {
			large[slots[0]] = true
		}
		keys, err := list(ctx, n, 0, slots[:length], func(int) int64 { return limit })
		if err = cmp.Or(err, measure(keys)); err != nil {
			return err
		}
		slots, counts = slots[length:], counts[length:]
	}
	if len(large) == 0 {
		return nil
	}
	return scan(ctx, n, large, measure)
}

func scan(ctx context.Context, n *survey.Node, slots map[uint16]bool, f func([]Key) error) error {
	for cursor := "0"; ; {
		reply, err := n.Do(ctx, "SCAN", cursor, "COUNT", listedAtOnce)
		if link.Unavailable(err) {
			return nil
		}
		if len(reply.List) != 2 {
			return cmp.Or(err, fmt.Errorf("%v has sent a malformed reply to SCAN", n))
		}
		var keys []Key
		for _, name := range reply.List[1].Strings() {
			if slot := hashtag.Slot(name); slots[slot] {
				keys = append(keys, Key{Name: name, Slot: slot})
			}
		}
		cursor = reply.List[0].Text
		if err := f(keys); err != nil || cursor == "0" {
			return err
		}
	}
}

// Fit returns how many slots, counted from the first, fit within a total of maxKeys keys. It also returns the number
// of keys in these slots. The slice `counts` has the number of keys in each slot. The first slot is always included,
// even if it has more than maxKeys keys.
func Fit(counts []int64, maxKeys int64) (slots int, keys int64) {
	for ; slots < len(counts) && (slots == 0 || keys+counts[slots] <= maxKeys); slots++ {
		keys += counts[slots]
	}
	return slots, keys
}

// Measure sets the size of each key. A key that no longer exists gets the size 0. If n is importing the slots,
// `asking` must be true.
func Measure(ctx context.Context, n *survey.Node, keys []Key, asking bool) error {
	return MeasureInParts(ctx, n, keys, asking, 250)
}

// MeasureInParts is like Measure, but the caller chooses the number of keys in one pipeline.
func MeasureInParts(ctx context.Context, n *survey.Node, keys []Key, asking bool, atOnce int) error {
	return new(measurer).measure(ctx, n, keys, asking, atOnce)
}

// A measurer reuses the same Cmd values for every pipeline, and changes only the key. Allocating a Cmd for each key would
// keep the garbage collector busy.
type measurer struct{ questions []link.Cmd }

func (m *measurer) measure(ctx context.Context, n *survey.Node, keys []Key, asking bool, atOnce int) error {
	for len(m.questions) < min(len(keys), atOnce) {
		m.questions = append(m.questions, link.Cmd{"MEMORY", "USAGE", nil, "SAMPLES", elements})
	}
	for len(keys) > 0 {
		part := keys[:min(len(keys), atOnce)]
		if other := slices.IndexFunc(part, func(key Key) bool { return key.DB != part[0].DB }); other >= 0 {
			part = part[:other]
		}
		keys = keys[len(part):]
		for i := range part {
			m.questions[i][2] = &part[i].Name
		}
		replies, err := read(ctx, n, part[0].DB, m.questions[:len(part)], asking)
		if err != nil {
			return err
		}
		for i, reply := range replies {
			if reply.Err != nil && !link.Refused(reply.Err, "ASK ", "MOVED ") {
				return reply.Err
			}
			part[i].Bytes = reply.Int
		}
	}
	return nil
}

// read sends commands that read keys, and returns their replies. It adds READONLY for a replica, or ASKING for an
// importing master. The replies to these extra commands are not returned.
func read(ctx context.Context, n *survey.Node, db int, questions []link.Cmd, asking bool) ([]link.Reply, error) {
	peer := n.In(db)
	if !n.IsMaster() {
		replies, err := peer.Try(ctx, slices.Concat([]link.Cmd{{"READONLY"}}, questions, []link.Cmd{{"READWRITE"}})...)
		if err != nil {
			return nil, err
		}
		return replies[1 : len(replies)-1], nil
	}
	if !asking {
		return peer.Try(ctx, questions...)
	}
	var cmds []link.Cmd
	for _, question := range questions {
		cmds = append(cmds, link.Cmd{"ASKING"}, question)
	}
	replies, err := peer.Try(ctx, cmds...)
	for i := range len(replies) / 2 {
		replies[i] = replies[2*i+1]
	}
	return replies[:len(replies)/2], err
}

// Estimate extrapolates the total size of `count` keys from the sample in `keys`. It assumes that the keys outside the
// sample have the same mean size as the sample.
//
// If only one or two sampled keys are large, they are treated as outliers. They count towards the total, but not
// towards the mean.
func Estimate(keys []Key, count int64) int64 {
	var total, smallBytes, small int64
	for _, key := range keys {
		total += key.Bytes
		if key.Bytes < LargeKey {
			smallBytes, small = smallBytes+key.Bytes, small+1
		}
	}
	sampled := int64(len(keys))
	unseen := max(0, count-sampled)
	if sampled-small > 2 {
		return total + total/sampled*unseen
	}
	return total + smallBytes/max(1, small)*unseen
}
