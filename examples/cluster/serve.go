package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/slotmesh/slotmesh/clustertest"
)

// serve runs a cluster until ctx ends.
func serve(ctx context.Context, cfg clustertest.Config, stdin io.ReadCloser, stdout io.Writer) (err error) {
	var work sync.WaitGroup
	defer work.Wait()
	defer stdin.Close()
	changed := make(chan struct{}, 1)
	cfg.OnEvent = func(clustertest.Event) {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	c, err := clustertest.New(cfg)
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "listen" {
		return fmt.Errorf("%w; choose other ports with -port, or free ones with -port 0", err)
	}
	if err != nil {
		return err
	}
	// Close also interrupts a command that waits for a node.
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := printNodes(context.WithoutCancel(ctx), c, stdout); err != nil {
		return err
	}
	lines := make(chan string)
	work.Go(func() { read(ctx, stdin, lines) })
	console := &console{cluster: c, out: stdout, changed: changed, running: &work}
	console.run(ctx, lines)
	return nil
}
