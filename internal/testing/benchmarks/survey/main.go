package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/proxy"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

func main() {
	proxy.ServeIfProcess()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	otherData := worker.NewOtherData()
	code := run(ctx, jobs, os.Args[1:], os.Stdout, os.Stderr)
	runtime.KeepAlive(otherData)
	os.Exit(code)
}

// run runs the program and returns the exit code.
func run(ctx context.Context, jobs []job, args []string, stdout, stderr io.Writer) int {
	s, err := parseFlags(jobs, args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintln(stderr, "survey:", err)
		return 2
	}
	if err := s.run(ctx, stdout, stderr); err != nil {
		fmt.Fprintln(stderr, "survey:", err)
		return 1
	}
	return 0
}

// A survey is one run of the program.
type survey struct {
	rows          []*row
	rounds        int
	slice, limit  time.Duration
	delay, jitter time.Duration
	seed          uint64
	verbose, list bool
	summary       bool
	profile       string
	ops           string // the path of the program; empty until it is built
	server        string // the name and version of the servers; empty until a cell has succeeded
}

func parseFlags(jobs []job, args []string, stderr io.Writer) (*survey, error) {
	var s survey
	var only, skip regexp.Regexp
	flags := flag.NewFlagSet("survey", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.TextVar(&only, "only", regexp.MustCompile(""), "run only the cells whose names match this `regexp`, such as ^batch.MGet/large/delayed")
	flags.TextVar(&skip, "skip", regexp.MustCompile("^$"), "skip the cells whose names match this `regexp`")
	flags.BoolVar(&s.summary, "summary", false, "run only the cells of the manual, and race each also against go-redis with its defaults")
	flags.BoolVar(&s.list, "list", false, "print the names and inputs of the cells, and run nothing")
	flags.BoolVar(&s.verbose, "v", false, "print the absolute figures of each client to standard error")
	flags.IntVar(&s.rounds, "rounds", 6, "`number` of rounds; an interval needs 6")
	flags.DurationVar(&s.slice, "slice", 40*time.Millisecond, "how long the callers of one client run in each round")
	flags.DurationVar(&s.limit, "limit", time.Second, "time that a cell may take for each of its rounds; a slower cell runs fewer rounds")
	flags.DurationVar(&s.delay, "delay", time.Millisecond, "least delay of a request in the delayed cells")
	flags.DurationVar(&s.jitter, "jitter", 2*time.Millisecond, "greatest random delay on top of -delay")
	flags.Uint64Var(&s.seed, "seed", 0, "if not 0, draw each size from this `number`, between half and twice the usual size")
	flags.StringVar(&s.profile, "cpuprofile", "", "write a CPU profile of slotmesh in one cell to this `file`")
	flags.StringVar(&s.ops, "ops", "", "`path` of the program ops (default build it from the working tree)")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	s.rows = selectRows(jobs, s.seed, func(name string) bool {
		return only.MatchString(name) && !skip.MatchString(name) && (!s.summary || slices.Contains(summaryCells, name))
	})
	cells := s.cells()
	switch {
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case s.rounds < 1 || min(s.slice, s.limit) <= 0 || min(s.delay, s.jitter) < 0:
		return nil, errors.New("-rounds, -slice and -limit must be positive, and -delay and -jitter not negative")
	case len(cells) == 0:
		return nil, fmt.Errorf("no cell matches -only %q -skip %q: -list prints the names", &only, &skip)
	case s.profile != "" && (len(cells) > 1 || cells[0].job.servers.forOps):
		return nil, errors.New("-cpuprofile needs one cell of the client: use for example -only ^batch.MGet/large/loopback")
	}
	return &s, nil
}

// cells returns the selected cells. Those that need the same servers are neighbours.
func (s *survey) cells() (cells []*cell) {
	first := map[siteKind]int{}
	for _, r := range s.rows {
		for _, c := range r.selected() {
			cells = append(cells, c)
			first[c.siteKind()] = cmp.Or(first[c.siteKind()], len(cells))
		}
	}
	slices.SortStableFunc(cells, func(a, b *cell) int { return first[a.siteKind()] - first[b.siteKind()] })
	return cells
}

// run measures the cells and prints the table. After an interruption, the table has the cells that were finished.
func (s *survey) run(ctx context.Context, stdout, stderr io.Writer) (err error) {
	cells := s.cells()
	if s.list {
		for _, c := range cells {
			fmt.Fprintf(stdout, "%s: %s\n", c.name, c.input.describe(c.job.unit))
		}
		return nil
	}
	if s.ops == "" && slices.ContainsFunc(cells, func(c *cell) bool { return c.job.servers.forOps }) {
		dir, err := os.MkdirTemp("", "slotmesh-ops-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if s.ops, err = buildOps(ctx, dir); err != nil {
			return err
		}
	}
	servers := site{delay: s.delay, jitter: s.jitter}
	begun, failed := time.Now(), 0
	for i, c := range cells {
		start := time.Now()
		c.run(ctx, s, &servers)
		if ctx.Err() != nil {
			c.outcome = outcome{}
			break
		}
		if servers.cluster != nil {
			s.server = servers.cluster.Version().String()
		}
		fmt.Fprintf(stderr, "%d/%d %s: %s (%s)\n", i+1, len(cells), c.name, c.line(), figures.Duration(time.Since(start)))
		if c.err != nil {
			failed++
		} else if s.verbose {
			c.printDetails(stderr)
			if s.summary {
				c.besideDefaults.printDetails(stderr)
			}
		}
	}
	fmt.Fprintf(stderr, "%s in all\n\n", figures.Duration(time.Since(begun)))
	if s.summary {
		s.printSummary(stdout)
	} else {
		s.printTable(stdout)
	}
	if failed > 0 {
		err = fmt.Errorf("%d of %d cells have failed, see above", failed, len(cells))
	}
	return errors.Join(err, ctx.Err(), servers.close())
}
