package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

const sweepHead = `| cell | best peer | its calls/s | batch / peer | methods / peer | limit / peer | allocated / values: batch | methods |
|---|---|--:|--:|--:|--:|--:|--:|`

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

// sweep prints a row for each cell, and draws them if s.svg is set.
func sweep(ctx context.Context, s *settings, stdout, stderr io.Writer) error {
	fmt.Fprintln(stdout, sweepHead)
	results, err := s.runCells(ctx, stderr, func(r *result) {
		best := r.rival()
		row := []string{r.title(), best.Client, figures.Rate(best.Median.PerSec)}
		for _, client := range sweepColumns {
			row = append(row, r.toRival(client).Markdown())
		}
		for _, way := range sweepWays {
			row = append(row, figures.Quotient(r.client(way).Median.Bytes, float64(r.Cell.Keys*r.Cell.Size)))
		}
		figures.PrintRow(stdout, row)
	})
	fmt.Fprintln(stdout, "\n"+summarize(results, sweepWays...))
	if s.svg != "" {
		err = errors.Join(err, os.WriteFile(s.svg, drawSweep(results), 0o644))
	}
	return err
}
