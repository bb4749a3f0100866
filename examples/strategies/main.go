// Strategies measures how long each batch strategy takes to read many keys, and draws a chart:
//
//	go run -C examples/strategies .
//
// It reads 10, 100 and 1,000 keys from clusters with 3, 6 and 12 masters. It uses the strategies
// serial, pipelined and parallel, and one native command for keys that share a hash tag. The
// clusters run in this process: see package clustertest. Their nodes answer after 1 ms, as over a
// network in one data centre. So the times show the number of round trips: serial needs one for
// each key, pipelined one for each node, and parallel and native only one in total.
//
// The program prints a table and writes the chart as a PNG file. The flag -out sets the name of the
// file. The default is slotmesh-strategies.png in the folder for temporary files. This command
// updates the chart in the documentation:
//
//	go run -C examples/strategies . -out strategies.png
//
// The exit code is 1 after an error, and 2 for wrong arguments.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/examples/internal/interrupt"
)

func main() {
	ctx := interrupt.Context("strategies")
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("strategies", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, "Measures how long each batch strategy takes to read many keys, and draws a chart.\n\nUsage: strategies [flags]\n\n")
		flags.PrintDefaults()
	}
	file := flags.String("out", filepath.Join(os.TempDir(), "slotmesh-strategies.png"), "write the chart to this PNG `file`")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return 2
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(stderr, "strategies: unexpected argument %q\n", flags.Arg(0))
		return 2
	}
	if err := measureAll(ctx, *file, stdout); err != nil {
		fmt.Fprintln(stderr, "strategies:", err)
		return 1
	}
	return 0
}

// measureAll measures one cluster after the other, prints the times and draws them.
func measureAll(ctx context.Context, file string, out io.Writer) error {
	var clusters []times
	printHeading(out)
	for _, masters := range []int{3, 6, 12} {
		t, err := measure(ctx, clustertest.Config{Masters: masters})
		if err != nil {
			return err
		}
		t.print(out)
		clusters = append(clusters, t)
	}
	if err := drawChart(clusters, file); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nThe chart is in %s\n", file)
	return nil
}
