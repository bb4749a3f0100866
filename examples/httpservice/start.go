package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/examples/addrflag"
)

// startTimeout limits the time to load the first slot map.
const startTimeout = 10 * time.Second

// start connects to the cluster and runs the service until ctx ends.
func start(ctx context.Context, set settings, log *slog.Logger, out io.Writer) (err error) {
	listener, err := net.Listen("tcp", set.listen)
	if err != nil {
		return fmt.Errorf("%w; -listen selects another address", err)
	}
	defer listener.Close()
	opts, closeCluster, err := clusterOptions(set.addrs)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeCluster()) }()
	opts.Trace = slotmesh.LogTrace(log)
	client, err := connect(ctx, opts)
	if err != nil {
		return err
	}
	defer client.Close()
	printExamples(out, "http://"+listener.Addr().String(), set.addrs == "")
	return serve(ctx, listener, newService(client, set, log), set.drain)
}

// clusterOptions returns the options for the cluster at addrs. If addrs is empty, it starts a cluster in this process.
// The caller must call the function `closeCluster`.
func clusterOptions(addrs string) (opts slotmesh.Options, closeCluster func() error, err error) {
	if addrs == "" {
		cluster, err := clustertest.New(clustertest.Config{})
		if err != nil {
			return opts, nil, err
		}
		return slotmesh.Options{Addrs: cluster.Addrs()}, cluster.Close, nil
	}
	opts, err = addrflag.Parse(addrs)
	opts.AllowStandalone = true // also accept a single redis-server without cluster mode, for local development
	return opts, func() error { return nil }, err
}

func connect(ctx context.Context, opts slotmesh.Options) (*slotmesh.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return slotmesh.New(ctx, opts)
}

// printExamples prints commands that show what the service does.
func printExamples(out io.Writer, url string, embedded bool) {
	if embedded {
		fmt.Fprint(out, "Started a cluster in this process. Use -addrs for an existing cluster.\n\n")
	}
	fmt.Fprintf(out, `The service runs until ^C. Try it:

  curl -c cookies -d user=Ada %[1]s/login
  curl -b cookies -X PUT '%[1]s/cart/apple?count=3'
  curl -b cookies %[1]s/session

  curl -X PUT -d 'Welcome!' %[1]s/pages/home
  curl '%[1]s/pages?name=home&name=news'

  curl %[1]s/readyz

`, url)
}
