package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
)

var errFailed = errors.New("cells failed, see above")

// compare runs the workloads in s.cells, and prints one row as soon as a workload has finished. A failed workload does
// not stop the others. If ctx ends early, the summary covers only the finished workloads.
func compare(ctx context.Context, s *settings, stdout, stderr io.Writer) (err error) {
	var servers testbed
	servers.plain.config.Addrs = s.addrs
	defer func() { err = errors.Join(err, servers.close()) }()
	details := choose(s.verbose, stderr, io.Discard)
	fmt.Fprintf(stderr, "%d cells, %d rounds\n", len(s.cells), s.rounds)
	fmt.Fprintln(stdout, tableHead)
	var results []*result
	for _, c := range s.cells {
		r := s.runCell(ctx, &servers, c, stderr)
		if ctx.Err() != nil {
			break
		}
		results = append(results, r)
		printDetails(details, r)
		printRow(stdout, r.columns())
		if r.failedClients() != nil {
			err = errFailed
		}
	}
	printSummary(stdout, results)
	printReleased(details, results)
	return errors.Join(err, ctx.Err(), save(s.out, results))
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
