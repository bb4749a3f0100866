package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// embedded runs the demo on a new cluster in this process. If hold is true, the cluster keeps
// running after the demo until ctx ends.
func embedded(ctx context.Context, migrate, hold bool, out io.Writer) (err error) {
	c, err := clustertest.New(clustertest.Config{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	fmt.Fprintf(out, "Started a cluster in this process, with %d masters. Use -addrs for an existing cluster.\n\n", len(c.Masters()))
	if err := runDemo(ctx, slotmesh.Options{Addrs: c.Addrs()}, migrate, out); err != nil || !hold {
		return err
	}
	_, port, err := net.SplitHostPort(c.Addrs()[0])
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\nThe cluster keeps running until ^C, at %s:\n\n  redis-cli -c -p %s\n", strings.Join(c.Addrs(), ", "), port)
	<-ctx.Done()
	return nil
}
