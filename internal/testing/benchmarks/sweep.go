package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

const sweepHead = `| cell | best peer | its calls/s | batch / peer | methods / peer | limit / peer | noise | allocated / values: batch | methods |
|---|---|--:|--:|--:|--:|--:|--:|--:|`

// A shape is the number of keys in a call, and the size of their values.
type shape struct{ keys, size int }

// The dimensions of the sweep.
var (
	sweepShapes   = []shape{{10, 64}, {100, 64}, {1_000, 64}, {10_000, 64}, {100, 4 << 10}, {1_000, 4 << 10}, {20, 100 << 10}, {200, 100 << 10}}
	sweepCommands = []string{"mget", "mset", "msetex"}
	sweepCallers  = []int{1, 32}
	sweepShards   = []int{3, 30}
	sweepWays     = []string{worker.Slotmesh, worker.Methods}
	sweepColumns  = []string{worker.Slotmesh, worker.Methods, worker.Raw}
)

func sweepCells(maxKeys int) (cells []worker.Cell) {
	for _, shards := range sweepShards {
		for _, s := range sweepShapes {
			for _, command := range sweepCommands {
				for _, callers := range sweepCallers {
					cells = append(cells, worker.Cell{Command: command, Keys: s.keys, Size: s.size, Callers: callers, Shards: shards, MaxKeys: maxKeys})
				}
			}
		}
	}
	return cells
}

// toBestPeer returns the calls per second of a client, divided by those of the best peer, as the median of all rounds.
// It is 0 if either is unknown.
func (r *result) toBestPeer(client string) float64 {
	return ratioByRound(r.client(client).Rounds, r.bestPeer(perSec, true).Rounds, perSec)
}

// sweep prints a row for each cell, and draws them if s.svg is set.
func sweep(ctx context.Context, s *settings, stdout, stderr io.Writer) error {
	fmt.Fprintln(stdout, sweepHead)
	results, err := s.runCells(ctx, stderr, func(r *result) {
		best := r.bestPeer(perSec, true)
		row := []string{r.title(), best.Client, formatRate(best.Median.PerSec)}
		for _, client := range sweepColumns {
			row = append(row, formatRatio(r.toBestPeer(client), 1))
		}
		noise := max(spread(best.Rounds), spread(r.client(worker.Slotmesh).Rounds))
		row = append(row, fmt.Sprintf("±%.0f %%", 100*noise))
		for _, way := range sweepWays {
			row = append(row, formatRatio(r.client(way).Median.Bytes, float64(r.Cell.Keys*r.Cell.Size)))
		}
		printRow(stdout, row)
	})
	fmt.Fprintln(stdout, "\n"+summarize(results))
	for _, peer := range []string{"goredis", "rueidis-multi"} { // these run in every cell
		fmt.Fprintf(stdout, "Against %s alone: %s.\n", peer, formatRatio(meanToPeer(results, peer), 1))
	}
	if s.svg != "" {
		err = errors.Join(err, os.WriteFile(s.svg, drawSweep(results), 0o644))
	}
	return err
}

// summarize describes the known ratios of a sweep in one sentence.
func summarize(results []*result) string {
	ours, limits := knownRatios(results, sweepWays...), knownRatios(results, worker.Raw)
	if len(ours) == 0 {
		return "No cell has both slotmesh and a peer."
	}
	return fmt.Sprintf("%d ratios from %.2f to %.2f, with a geometric mean of %.2f; that of the limit is %s.",
		len(ours), slices.Min(ours), slices.Max(ours), geometricMean(ours), formatRatio(geometricMean(limits), 1))
}

// meanToPeer returns the geometric mean of slotmesh's ratios to one peer. It is 0 if one of them is unknown.
func meanToPeer(results []*result, peer string) float64 {
	var ratios []float64
	for _, r := range results {
		for _, way := range sweepWays {
			ratios = append(ratios, ratioByRound(r.client(way).Rounds, r.client(peer).Rounds, perSec))
		}
	}
	return geometricMean(ratios)
}

func knownRatios(results []*result, clients ...string) (ratios []float64) {
	for _, r := range results {
		for _, client := range clients {
			if ratio := r.toBestPeer(client); ratio > 0 {
				ratios = append(ratios, ratio)
			}
		}
	}
	return ratios
}
