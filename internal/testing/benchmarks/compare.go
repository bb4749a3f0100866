package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

var errFailed = errors.New("cells failed, see above")

// compare prints the tables of the services and the microbenchmarks.
func compare(ctx context.Context, s *settings, stdout, stderr io.Writer) error {
	s.steps = worker.Calibrate()
	var last *result
	results, err := s.runCells(ctx, stderr, func(r *result) {
		if last == nil || r.Cell.IsService() != last.Cell.IsService() {
			printHead(stdout, r.Cell)
		}
		figures.PrintRow(stdout, r.columns())
		last = r
	})
	fmt.Fprintln(stdout, "\n"+summarize(results, worker.Slotmesh))
	return err
}

// runCells runs the workloads in s.cells, and calls `report` as soon as one has finished. A failed workload does not stop
// the others.
func (s *settings) runCells(ctx context.Context, stderr io.Writer, report func(*result)) (results []*result, err error) {
	servers := testbed{addrs: s.addrs}
	defer func() { err = errors.Join(err, servers.close()) }()
	details := choose(s.verbose, stderr, io.Discard)
	fmt.Fprintf(stderr, "%d cells, %d rounds\n", len(s.cells), s.rounds)
	for _, c := range s.cells {
		r := s.runCell(ctx, &servers, c, stderr)
		if ctx.Err() != nil {
			break
		}
		results = append(results, r)
		printDetails(details, r)
		report(r)
		if r.failedClients() != nil {
			err = errFailed
		}
	}
	return results, errors.Join(err, ctx.Err(), save(s.out, results))
}

// save writes the results as JSON, unless path is empty.
func save(path string, results []*result) error {
	if path == "" {
		return nil
	}
	data, err := json.MarshalIndent(results, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(data, '\n'), 0o644)
}
