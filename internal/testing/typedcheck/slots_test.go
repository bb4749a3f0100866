//go:build integration

package typedcheck

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

// separatelyTested lists the methods that have a separate test instead of an example.
var separatelyTested = []string{"ClusterCountKeysInSlot", "ClusterGetKeysInSlot"}

// slots compares the commands that take a slot number. While it runs, no other test may write to the slots it uses.
func (d comparer) slots(t *testing.T) {
	const tag = "typed slots"
	slot := int(hashtag.Slot(tag))
	for _, e := range []example{
		{method: "ClusterCountKeysInSlot", args: args(slot)},
		{method: "ClusterGetKeysInSlot", args: args(slot, 10), normalize: sortElements},
		{method: "ClusterGetKeysInSlot", args: args(slot+1, 0)},
	} {
		for _, w := range []sendMode{alone, pipelined} {
			d.compare(t, testCase{family{}, e, matchingData, w, tag})
		}
	}
}

// acrossSlots compares commands whose keys are in several slots. Only slotmesh supports these commands.
// For the comparison, ClusterClient runs the same command with all keys in one slot.
func (d comparer) acrossSlots(t *testing.T) {
	for n, pair := range [][2]example{
		{
			{method: "MGet", args: args("@a", "@b", "@c", "@a"), data: "SET @a 1; SET @c three", extra: scanInto(newScanTarget)},
			{method: "MGet", args: args("=a", "=b", "=c", "=a"), data: "SET =a 1; SET =c three", extra: scanInto(newScanTarget)},
		},
		{
			{method: "MSet", args: args("@a", 1, "@b", "two"), data: "SET @a 0"},
			{method: "MSet", args: args("=a", 1, "=b", "two"), data: "SET =a 0"},
		},
		{
			{method: "Del", args: args("@a", "@b", "@c"), data: "SET @a 1; SET @c 3"},
			{method: "Del", args: args("=a", "=b", "=c"), data: "SET =a 1; SET =c 3"},
		},
	} {
		for _, v := range variantsOf(ofLists, pair[0]) {
			for _, w := range []sendMode{alone, pipelined} {
				at := prefixOf(fmt.Sprintf("%s.%d", t.Name(), n), v, w)
				want := d.results(t, d.goRedis, testCase{ofLists, pair[0], v, w, at})
				got := d.results(t, d.slotmesh, testCase{ofLists, pair[1], v, w, at})
				require.Equal(t, want, got, "%s, %s, %s", pair[1].method, v, w)
			}
		}
	}
}
