package sample

import (
	"context"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// CountWithCounters is like Count followed by n.WithCounters, but takes one round trip if n has only database 0. It also counts
// in the databases that have got their first key since n.Info.
func CountWithCounters(ctx context.Context, n *survey.Node, slots []uint16) ([]int64, *survey.Node, error) {
	replies, now, err := n.CountersAfter(ctx, CountCmds(slots)...)
	if err != nil {
		return nil, nil, err
	}
	if slices.Max(now.Info.DatabasesToSearch()) > 0 {
		counts, err := Count(ctx, now, slots)
		if err != nil {
			return nil, nil, err
		}
		now, err = n.WithCounters(ctx)
		return counts, now, err
	}
	return countsOf(replies), now, nil
}
