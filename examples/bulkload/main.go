// Bulkload writes a million keys to a cluster, reads them back and deletes them, without ever
// having all of them in memory:
//
//	go run -C examples/bulkload .
//
// The keys come from an iterator and go through batch.MSetSeq, batch.MGetSeq and batch.UnlinkSeq,
// which keep only a small part of them in memory at a time. Every value is checked. In a terminal a
// progress bar shows how far the program is; it uses batch.WithProgress. At the end of each phase
// the program prints a line with the highest heap size, and a line for each cause of failures. A
// phase stops after 10,000 failures.
//
// By default the program starts a cluster of package clustertest in its own process. With -addrs it
// uses an existing cluster; one address is enough:
//
//	go run -C examples/bulkload . -keys 10000000 -addrs 127.0.0.1:7000
//
// The keys have a random prefix. After ^C the program first deletes the keys that it has written. A
// second ^C stops the program at once, and the remaining keys are not deleted.
//
// The exit code is 1 if a key failed, a value was wrong, or the program was interrupted, and 2 for
// wrong arguments.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/examples/addrflag"
	"github.com/slotmesh/slotmesh/examples/internal/interrupt"
	"github.com/slotmesh/slotmesh/examples/internal/target"
)

func main() {
	ctx := interrupt.Context("bulkload")
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("bulkload", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, "Writes a million keys to a cluster, reads them back and deletes them.\n\nUsage: bulkload [flags]\n\n")
		flags.PrintDefaults()
	}
	keys := flags.Int("keys", 1_000_000, "`number` of keys")
	addrs := flags.String("addrs", "", addrflag.Usage+"\n(default: start a cluster in this process)")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return 2
	}
	switch {
	case flags.NArg() > 0:
		fmt.Fprintf(stderr, "bulkload: unexpected argument %q: separate addresses with commas, without spaces\n", flags.Arg(0))
		return 2
	case *keys < 1:
		fmt.Fprintf(stderr, "bulkload: -keys %d: want at least 1\n", *keys)
		return 2
	}
	if err := runOnCluster(ctx, *addrs, *keys, stdout); err != nil {
		fmt.Fprintln(stderr, "bulkload:", err)
		return 1
	}
	return 0
}

// runOnCluster runs the demo on the cluster at addrs. If addrs is empty, it starts a cluster in this process.
func runOnCluster(ctx context.Context, addrs string, keys int, out io.Writer) error {
	if addrs == "" {
		return embedded(ctx, keys, out)
	}
	servers, err := target.Parse(addrs)
	if err != nil {
		return err
	}
	return runDemo(ctx, servers, keys, out)
}

// embedded runs the demo on a new cluster in this process.
func embedded(ctx context.Context, keys int, out io.Writer) (err error) {
	c, err := clustertest.New(clustertest.Config{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	fmt.Fprintf(out, "Started a cluster in this process, with %d masters. Use -addrs for an existing cluster.\n"+
		"The times and the heap below include the work and the data of its nodes.\n\n", len(c.Masters()))
	return runDemo(ctx, slotmesh.Options{Addrs: c.Addrs()}, keys, out)
}
