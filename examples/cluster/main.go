// Cluster starts a Redis Cluster for clients in any language. It needs no redis-server:
//
//	go run ./examples/cluster
//
// By default there are three masters with a replica each, on the ports 7000 to 7005 of 127.0.0.1.
// The flags -masters, -replicas and -port change that; with -port 0 the system chooses free ports.
// The data is in memory only.
//
// You decide what happens to the cluster: type a command and press enter. For example, type kill
// 7000 and then promote 7003 to see how your client handles a failover. No replica takes over by
// itself. The command help lists all commands. The program prints every event of the cluster.
//
// The program runs until ^C or SIGTERM, and then exits with 0. It continues when its input ends, so
// without a terminal give it /dev/null as input. The exit code is 1 if the cluster could not be
// started, and 2 for wrong arguments.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/examples/internal/interrupt"
)

func main() {
	ctx := interrupt.Context("cluster")
	// Force an exit one second after the signal. If nobody reads the output, the program would otherwise hang in a
	// Write that cannot be interrupted.
	context.AfterFunc(ctx, func() {
		time.Sleep(time.Second)
		os.Exit(0)
	})
	stdin, typed := io.Pipe()
	go func() { // This goroutine runs until the process ends, because a Read from a terminal cannot be interrupted.
		_, err := io.Copy(typed, os.Stdin)
		_ = typed.CloseWithError(err)
	}()
	os.Exit(run(ctx, os.Args[1:], stdin, os.Stdout, os.Stderr))
}

// run runs the program and returns the exit code. At the end it closes stdin. Closing stdin must interrupt any
// blocked Read.
func run(ctx context.Context, args []string, stdin io.ReadCloser, stdout, stderr io.Writer) int {
	cfg, err := config(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 2
	}
	if err := serve(ctx, cfg, stdin, stdout); err != nil {
		fmt.Fprintln(stderr, "cluster:", err)
		return 1
	}
	return 0
}

// config reads the arguments. If they are wrong, it prints the error to stderr and returns it.
func config(args []string, stderr io.Writer) (cfg clustertest.Config, err error) {
	flags := flag.NewFlagSet("cluster", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, "Starts a Redis Cluster in this process, for clients in any language.\n\nUsage: cluster [flags]\n\n")
		flags.PrintDefaults()
	}
	flags.IntVar(&cfg.Masters, "masters", 3, "`number` of masters")
	flags.IntVar(&cfg.Replicas, "replicas", 1, "`number` of replicas per master")
	flags.IntVar(&cfg.Port, "port", 7000, "`port` of the first node; the others use the next ports; 0 means free ports")
	flags.StringVar(&cfg.Version, "server", "", "`version` to imitate, such as redis-8.0 or valkey-9.1 (default redis-7.0)")
	if err := flags.Parse(args); err != nil {
		return cfg, err
	}
	if flags.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	} else {
		err = check(cfg)
	}
	if err != nil {
		fmt.Fprintln(stderr, "cluster:", err)
	}
	return cfg, err
}

// maxNodes limits the cluster size to keep startup fast: every node must learn about every other node.
const maxNodes = 200

func check(cfg clustertest.Config) error {
	nodes := cfg.Masters * (1 + cfg.Replicas)
	switch {
	case cfg.Masters < 1 || cfg.Masters > maxNodes:
		return fmt.Errorf("-masters %d: want 1 to %d", cfg.Masters, maxNodes)
	case cfg.Replicas < 0 || cfg.Replicas > maxNodes || nodes > maxNodes:
		return fmt.Errorf("-replicas %d: want at least 0, and at most %d nodes in total", cfg.Replicas, maxNodes)
	case cfg.Port < 0 || cfg.Port > 65535:
		return fmt.Errorf("-port %d: want 0 to 65535", cfg.Port)
	case cfg.Port > 0 && cfg.Port+nodes-1 > 65535:
		return fmt.Errorf("-port %d: the cluster needs %d ports from there, up to 65535", cfg.Port, nodes)
	}
	return nil
}
