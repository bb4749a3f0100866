package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// testCase combines a scenario with a way of calling the cluster.
type testCase struct {
	scenario scenario
	callers  callerKind
}

func (c testCase) name() string { return c.scenario.name + "/" + string(c.callers) }

// result has all rounds of a test case with one client.
type result struct {
	testCase testCase
	client   clientKind
	outcomes []outcome
	median   outcome
}

// runAll runs all test cases with all clients, one round after the other, and prints its progress. If a trial fails,
// runAll continues with the next trial. If ctx ends, runAll returns the results that it has so far.
func (s *settings) runAll(ctx context.Context, progress io.Writer) ([]*result, error) {
	results := s.newResults()
	var errs []error
	for round := range s.rounds {
		for i := range results {
			n := len(s.clients)
			r := results[i/n*n+(i+round)%n] // each round starts with a different client
			if err := s.runOne(ctx, r, round, progress); err != nil {
				errs = append(errs, err)
			}
			if ctx.Err() != nil {
				return summarize(results), ctx.Err()
			}
		}
	}
	return summarize(results), errors.Join(errs...)
}

func (s *settings) newResults() []*result {
	var results []*result
	for _, c := range s.testCases {
		for _, client := range s.clients {
			results = append(results, &result{testCase: c, client: client})
		}
	}
	return results
}

func (s *settings) runOne(ctx context.Context, r *result, round int, progress io.Writer) error {
	start := time.Now()
	fmt.Fprintf(progress, "%d/%d %s %s: ", round+1, s.rounds, r.testCase.name(), r.client.name)
	o, err := s.runTrial(ctx, r.testCase, r.client)
	if err != nil {
		fmt.Fprintln(progress, "FAILED:", err)
		return fmt.Errorf("%s with %s: %w", r.testCase.name(), r.client.name, err)
	}
	r.outcomes = append(r.outcomes, o)
	fmt.Fprintf(progress, "last error %s, errors %s and %s, rate %.2f, in %.0f s\n",
		formatInstant(o.lastError), formatCount(o.victim), formatCount(o.healthy), o.rate, time.Since(start).Seconds())
	return nil
}

// summarize computes the medians. It removes results without a complete trial.
func summarize(results []*result) []*result {
	var complete []*result
	for _, r := range results {
		if len(r.outcomes) > 0 {
			r.median = medians(r.outcomes)
			complete = append(complete, r)
		}
	}
	return complete
}

// findWrongIncrements returns an error if slotmesh lost or doubled an increment.
func findWrongIncrements(results []*result) error {
	var errs []error
	for _, r := range results {
		if n := r.median.increments; r.client.name == slotmeshName && n.lost+n.doubled > 0 {
			errs = append(errs, fmt.Errorf("%s: %d increments lost, %d doubled", r.testCase.name(), n.lost, n.doubled))
		}
	}
	return errors.Join(errs...)
}
