package move

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// ErrTooFull means that CountStrays could get an exact number only by making the node evict keys, evict clients or refuse writes.
var ErrTooFull = errors.New("the node is too full for a count of its stray keys")

// queuedBytes is more than a node needs for a command that waits in a transaction: Redis 8.8 takes about 300 bytes. That
// memory counts toward maxmemory and maxmemory-clients.
const queuedBytes = 512

// CountStrays returns the number of keys that the master n has in slots that it neither owns nor imports. It changes
// nothing, and does not push n over its maxmemory. But with latency-tracking, the first check after a start can evict
// about 200 KB, which the node allocates for the statistics of these commands.
func CountStrays(ctx context.Context, n *survey.Node) (count int64, err error) {
	if n.Busy() {
		return 0, nil
	}
	own := union(slotset.Expand(n.Slots), slices.Collect(maps.Keys(n.Importing)))
	countGently := countOtherSlots
	if canHide(n) {
		countGently = countIfUnchanged
	}
	// INFO does not show maxmemory-clients, but only that the node has enforced it.
	countIn := countAtOnce
	if n.Info.FreeMemory() < queuedBytes*int64(len(own)) || n.Info.Int("evicted_clients") > 0 {
		countIn = countGently
	}
	for _, db := range n.Info.DatabasesToSearch() {
		more, err := countIn(ctx, n, db, own)
		if link.Closed(err) { // the transaction may have exceeded that limit
			countIn = countGently
			more, err = countIn(ctx, n, db, own)
		}
		if db != 0 && link.Unavailable(err) { // a user for monitoring may lack SELECT
			continue
		}
		if err != nil {
			return 0, err
		}
		count += more
	}
	return count, nil
}

// countAtOnce subtracts the keys of the node's own slots from its total. It reads all numbers in one transaction, so that
// client writes cannot distort the result.
func countAtOnce(ctx context.Context, n *survey.Node, db int, own []uint16) (int64, error) {
	replies, err := n.In(db).All(ctx, slices.Concat([]link.Cmd{{"MULTI"}, {"INFO", "keyspace"}}, sample.CountCmds(own), []link.Cmd{{"EXEC"}})...)
	if err != nil {
		return 0, err
	}
	results := replies[len(replies)-1].List
	if len(results) == 0 {
		return 0, nil
	}
	return keysIn(survey.ParseInfo(results[0].Text), db) - sumOf(results[1:]), nil
}

// countOtherSlots needs no transaction, but more commands than countAtOnce. It cannot see hidden keys.
func countOtherSlots(ctx context.Context, n *survey.Node, db int, own []uint16) (int64, error) {
	ranges := slotset.Ranges(own)
	replies, err := n.In(db).All(ctx, sample.CountCmds(slotset.Where(func(slot uint16) bool { return !slotset.Contains(ranges, slot) }))...)
	return sumOf(replies), err
}

// countIfUnchanged is countAtOnce without the transaction. It returns ErrTooFull if a key has changed meanwhile.
func countIfUnchanged(ctx context.Context, n *survey.Node, db int, own []uint16) (int64, error) {
	info := []link.Cmd{{"INFO", "persistence", "stats", "keyspace"}}
	replies, err := n.In(db).All(ctx, slices.Concat(info, sample.CountCmds(own), info)...)
	if err != nil {
		return 0, err
	}
	last := len(replies) - 1
	before, after := survey.ParseInfo(replies[0].Text), survey.ParseInfo(replies[last].Text)
	const writes = "rdb_changes_since_last_save" // a key that expires or is evicted does not count as one
	if before[writes] != after[writes] || keysIn(before, db) != keysIn(after, db) {
		return 0, ErrTooFull
	}
	return keysIn(after, db) - sumOf(replies[1:last]), nil
}

func keysIn(info survey.Info, db int) int64 { return info.Parts(fmt.Sprint("db", db)).Int("keys") }

func sumOf(counts []link.Reply) (sum int64) {
	for _, count := range counts {
		sum += count.Int
	}
	return sum
}
