package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// noLog discards the log of go-redis, because failed connections are expected here.
type noLog struct{}

func (noLog) Printf(context.Context, string, ...any) {}

// settings are the values of the flags.
type settings struct {
	testCases []testCase
	clients   []clientKind
	rounds    int
	callers   int
	rate      int
	before    time.Duration
	after     time.Duration
	markdown  bool
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	s, err := parseFlags(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintln(stderr, "faults:", err)
		return 2
	}
	redis.SetLogger(noLog{})
	if s.needsNamespace() {
		if code, ok := s.enterNamespace(ctx, args, stdout, stderr); ok {
			return code
		}
	}
	results, err := s.runAll(ctx, stderr)
	if len(results) > 0 {
		s.print(stdout, results)
	}
	if err = errors.Join(err, findWrongIncrements(results)); err != nil {
		fmt.Fprintln(stderr, "faults:", err)
		return 1
	}
	return 0
}

func parseFlags(args []string, stderr io.Writer) (*settings, error) {
	flags := flag.NewFlagSet("faults", flag.ContinueOnError)
	flags.SetOutput(stderr)
	var s settings
	only := flags.String("only", "", "run only test cases whose names match this `regexp`, for example killed/pinned")
	clients := flags.String("clients", "", "comma-separated `names` of the clients to run (default all: "+strings.Join(clientNames(), ",")+")")
	flags.IntVar(&s.rounds, "rounds", 5, "`number` of times to run each test case with each client")
	flags.IntVar(&s.callers, "callers", 32, "`number` of goroutines that make calls in a loop")
	flags.IntVar(&s.rate, "rate", 3_000, "`number` of calls per second in the test cases with arrivals")
	flags.DurationVar(&s.before, "before", 3*time.Second, "how long the callers work before the fault")
	flags.DurationVar(&s.after, "after", 10*time.Second, "how long to wait, after the fault, until no more calls fail")
	flags.BoolVar(&s.markdown, "markdown", false, "print Markdown tables")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if s.rounds < 1 || s.callers < 1 || s.rate < 1 || s.before <= 0 || s.after <= 0 {
		return nil, errors.New("-rounds, -callers, -rate, -before and -after must be positive")
	}
	var err error
	if s.clients, err = parseClients(*clients); err != nil {
		return nil, err
	}
	return &s, s.chooseTestCases(*only)
}

func (s *settings) chooseTestCases(only string) error {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	for _, scenario := range scenarios {
		for _, callers := range []callerKind{pinned, unpinned, arrivals} {
			if c := (testCase{scenario, callers}); pattern.MatchString(c.name()) {
				s.testCases = append(s.testCases, c)
			}
		}
	}
	if len(s.testCases) == 0 {
		return fmt.Errorf("no test case matches %q", only)
	}
	return nil
}
