// Httpservice is a small web service that stores its data in a cluster. You can use it as a template for your
// own service:
//
//	go run ./examples/httpservice
//
// It prints some curl commands to try. It has sessions with a cart, pages that each instance caches, a
// per-caller rate limit, health checks, and graceful shutdown.
//
// By default the program starts a cluster of package clustertest in its own process. With -addrs, or the
// environment variable ADDRS, it uses an existing cluster or one plain redis-server; one address is enough:
//
//	go run ./examples/httpservice -addrs 127.0.0.1:7000
//
// The program runs until ^C or SIGTERM. The exit code is 1 if the service could not start or could not finish all
// requests, and 2 for wrong arguments.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/slotmesh/slotmesh/examples/addrflag"
	"github.com/slotmesh/slotmesh/examples/internal/interrupt"
)

func main() {
	ctx := interrupt.Context("httpservice")
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// settings are the options from the command line.
type settings struct {
	listen   string
	addrs    string
	deadline time.Duration // deadline of each request
	drain    time.Duration // time between the start of the shutdown and the closing of the listener
	limit    int           // maximum number of requests of one caller within limitWindow
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	set, err := parse(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 2
	}
	log := slog.New(slog.NewTextHandler(stderr, nil))
	if err := start(ctx, set, log, stdout); err != nil {
		fmt.Fprintln(stderr, "httpservice:", err)
		return 1
	}
	return 0
}

// parse reads the arguments. If they are wrong, it prints the error to stderr and returns it.
func parse(args []string, stderr io.Writer) (set settings, err error) {
	flags := flag.NewFlagSet("httpservice", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, "A small web service that stores its data in a cluster.\n\nUsage: httpservice [flags]\n\n")
		flags.PrintDefaults()
	}
	flags.StringVar(&set.listen, "listen", "127.0.0.1:8080", "`host:port` of the service; port 0 means a free port")
	flags.StringVar(&set.addrs, "addrs", "", addrflag.Usage+"\n(default: the environment variable ADDRS, or else start a cluster in this process)")
	flags.DurationVar(&set.deadline, "deadline", time.Second, "deadline of each request, a `duration`")
	flags.DurationVar(&set.drain, "drain", 0, "`duration` for which the service still accepts requests after SIGTERM, while /readyz fails.\nLoad balancers need this time to notice it: set it to two intervals of their checks")
	flags.IntVar(&set.limit, "limit", 100, fmt.Sprintf("`number` of requests that one caller may send in %v", limitWindow))
	if err := flags.Parse(args); err != nil {
		return set, err
	}
	// Read the variable ADDRS only after the flags are parsed. ADDRS may contain a password, so it must not be the
	// flag's default value, which the usage text prints.
	if set.addrs == "" {
		set.addrs = os.Getenv("ADDRS")
	}
	switch {
	case flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q: separate addresses with commas, without spaces", flags.Arg(0))
	case set.deadline <= 0:
		err = fmt.Errorf("-deadline %v must be positive", set.deadline)
	case set.drain < 0:
		err = fmt.Errorf("-drain %v must not be negative", set.drain)
	case set.limit < 1:
		err = fmt.Errorf("-limit %d must be at least 1", set.limit)
	}
	if err != nil {
		fmt.Fprintln(stderr, "httpservice:", err)
	}
	return set, err
}
