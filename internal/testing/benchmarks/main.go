package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

func main() {
	if worker.IsWorker() {
		worker.Main()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	s, err := parseFlags(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintln(stderr, "benchmarks:", err)
		return 2
	}
	if err := s.run(ctx, stdout, stderr); err != nil {
		fmt.Fprintln(stderr, "benchmarks:", err)
		return 1
	}
	return 0
}

func (s *settings) run(ctx context.Context, stdout, stderr io.Writer) error {
	if s.large {
		return measureHugeGet(ctx, s.rounds, stdout)
	}
	if s.stalls {
		return measureStalls(ctx, s, stdout)
	}
	removePrograms, err := s.buildCommits(ctx, stderr)
	if err != nil {
		return err
	}
	defer removePrograms()
	switch {
	case s.cancel:
		return measureCancel(ctx, s, stdout)
	case s.nodes > 0:
		return measureManyNodes(ctx, s, stdout)
	case s.overload:
		return measureOverload(ctx, s, stdout, stderr)
	case s.sweep:
		return sweep(ctx, s, stdout, stderr)
	case s.reshard:
		return measureReshard(ctx, s, stdout, stderr)
	default:
		return compare(ctx, s, stdout, stderr)
	}
}
