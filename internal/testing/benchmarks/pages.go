package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

const pagesHead = `| service | client | requests/s | p99 | CPU per request | CPU / slotmesh | queries | round trips |
|---|---|--:|--:|--:|--:|--:|--:|`

// pageCells returns the services that read typed values and load missing ones.
func pageCells(maxKeys int, roundTrips []time.Duration) (cells []worker.Cell) {
	for _, roundTrip := range choose(roundTrips == nil, []time.Duration{far}, roundTrips) {
		for _, size := range []struct{ keys, callers int }{{24, 32}, {500, 4}} {
			c := worker.Cell{Command: "typed", Keys: size.keys, Callers: size.callers, Size: 100, HitPercent: 100, RoundTrip: roundTrip}
			c.MaxKeys = max(c.Keys, min(maxKeys, 5_000))
			cells = append(cells, c)
			c.Command = "load"
			for _, c.LocalCache = range []bool{false, true} {
				for _, c.HitPercent = range []int{100, 90, 0} {
					cells = append(cells, c)
				}
			}
		}
	}
	return cells
}

// comparePages prints a row for each client in each cell.
func comparePages(ctx context.Context, s *settings, stdout, stderr io.Writer) (err error) {
	fmt.Fprintln(stdout, pagesHead)
	var results []*result
	for _, c := range s.cells {
		var servers testbed // each cell has a new cluster, because the misses leave millions of keys
		r := s.runCell(ctx, &servers, c, stderr)
		if err = errors.Join(err, servers.close()); ctx.Err() != nil {
			break
		}
		results = append(results, r)
		for _, client := range r.Clients {
			m := client.Median
			printRow(stdout, []string{
				r.title(), client.Client, formatRate(m.PerSec), formatTime(m.P99), formatTime(m.CPU),
				ratioByRound(client.Rounds, r.client(worker.Slotmesh).Rounds, cpuTime).markdown(),
				fmt.Sprintf("%.1f", m.Queries), fmt.Sprintf("%.1f", m.RoundTrips),
			})
		}
		if r.failedClients() != nil {
			err = errors.Join(err, errFailed)
		}
	}
	return errors.Join(err, ctx.Err(), save(s.out, results))
}
