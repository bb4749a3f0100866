package main

import (
	"context"
	"fmt"
	"io"
	"net"

	"github.com/slotmesh/slotmesh"
)

// external runs the demo on an existing cluster. The user causes the failover.
func external(ctx context.Context, set settings, servers slotmesh.Options, out io.Writer) error {
	t, err := newDemo(ctx, set, servers, out)
	if err != nil {
		return err
	}
	t.external = true
	t.printInstructions()
	return t.run(ctx, func(ctx context.Context) error {
		t.clock.waitUntil(ctx, set.duration)
		return nil
	})
}

// printInstructions prints how the user can cause a failover.
func (t *demo) printInstructions() {
	fmt.Fprintf(t.out, "Making calls for %v; ^C ends this early. Now stop a master", t.set.duration)
	for _, s := range t.shards {
		if len(s.replicas) == 0 {
			continue
		}
		host, port, err := net.SplitHostPort(s.replicas[0])
		if err == nil {
			fmt.Fprintf(t.out, ", or let a replica take over:\n\n  redis-cli -h %s -p %s CLUSTER FAILOVER\n\n", host, port)
			return
		}
	}
	fmt.Fprint(t.out, ". (This cluster has no replicas.)\n\n")
}
