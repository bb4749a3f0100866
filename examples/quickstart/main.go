// Quickstart sets and reads keys in a cluster and shows what each strategy costs:
//
//	go run ./examples/quickstart
//
// It sets 1,000 keys that are spread over the cluster, and reads them back with the strategies
// serial, pipelined and parallel. Then it reads a group of keys with a common hash tag, which takes
// a single command. With -migrate it also moves the slot of that group to another node and back
// while the keys are read. All keys have a random prefix, and the program deletes them at the end.
//
// By default the program starts a cluster of package clustertest in its own process. With -hold
// that cluster keeps running for other clients until ^C. With -addrs the program uses an existing
// cluster; one address is enough:
//
//	go run ./examples/quickstart -addrs 127.0.0.1:7000
//
// The exit code is 1 if a value was wrong or a call failed, and 2 for wrong arguments.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/slotmesh/slotmesh/examples/addrflag"
	"github.com/slotmesh/slotmesh/examples/internal/interrupt"
	"github.com/slotmesh/slotmesh/examples/internal/target"
)

func main() {
	ctx := interrupt.Context("quickstart")
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("quickstart", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, "Sets and reads keys in a cluster and shows what each strategy costs.\n\nUsage: quickstart [flags]\n\n")
		flags.PrintDefaults()
	}
	addrs := flags.String("addrs", "", addrflag.Usage+"\n(default: start a cluster in this process)")
	migrate := flags.Bool("migrate", false, "also move a slot to another node and back while its keys are read")
	hold := flags.Bool("hold", false, "keep the cluster in this process running at the end, until ^C")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return 2
	}
	switch {
	case flags.NArg() > 0:
		fmt.Fprintf(stderr, "quickstart: unexpected argument %q: separate addresses with commas, without spaces\n", flags.Arg(0))
		return 2
	case *hold && *addrs != "":
		fmt.Fprintln(stderr, "quickstart: -hold cannot be used with -addrs: it is for the cluster in this process")
		return 2
	}
	if err := runOnCluster(ctx, *addrs, *migrate, *hold, stdout); err != nil {
		fmt.Fprintln(stderr, "quickstart:", err)
		return 1
	}
	return 0
}

// runOnCluster runs the demo on the cluster at addrs. If addrs is empty, it starts a cluster inside this process.
func runOnCluster(ctx context.Context, addrs string, migrate, hold bool, out io.Writer) error {
	if addrs == "" {
		return embedded(ctx, migrate, hold, out)
	}
	servers, err := target.Parse(addrs)
	if err != nil {
		return err
	}
	return runDemo(ctx, servers, migrate, out)
}
