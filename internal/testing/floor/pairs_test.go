//go:build integration

package floor

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// A pair is a value of one dimension together with a value of a later dimension.
type pair struct{ first, firstValue, second, secondValue int }

func pairsOf(row []int) (pairs []pair) {
	for second := range row {
		for first := range second {
			pairs = append(pairs, pair{first, row[first], second, row[second]})
		}
	}
	return pairs
}

// allPairs returns rows that contain every pair. Dimension i has sizes[i] values, and the two largest come first.
func allPairs(random *rand.Rand, sizes []int) (rows [][]int) {
	covered := make(map[pair]bool)
	for before := -1; len(rows) > before; {
		before = len(rows)
		for i := range sizes[0] * sizes[1] {
			if row := bestRow(random, sizes, i/sizes[1], i%sizes[1], covered); row != nil {
				rows = append(rows, row)
				for _, p := range pairsOf(row) {
					covered[p] = true
				}
			}
		}
	}
	return rows
}

// bestRow returns a row that begins with the given values and has the most new pairs, or nil if no row has any.
func bestRow(random *rand.Rand, sizes []int, first, second int, covered map[pair]bool) (best []int) {
	combinations, most := 1, 0
	for _, size := range sizes[2:] {
		combinations *= size
	}
	for _, n := range random.Perm(combinations) {
		row, fresh := []int{first, second}, 0
		for _, size := range sizes[2:] {
			row, n = append(row, n%size), n/size
		}
		for _, p := range pairsOf(row) {
			if !covered[p] {
				fresh++
			}
		}
		if fresh > most {
			best, most = row, fresh
		}
	}
	return best
}

func TestAllPairsLeavesOutNoPair(t *testing.T) {
	for seed := range uint64(20) {
		pairs := make(map[pair]bool)
		for _, row := range allPairs(rand.New(rand.NewPCG(seed, 0)), []int{4, 4, 4, 3}) {
			for _, p := range pairsOf(row) {
				pairs[p] = true
			}
		}
		require.Len(t, pairs, 3*4*4+3*4*3)
	}
}
