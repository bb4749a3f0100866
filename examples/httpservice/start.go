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
	"github.com/slotmesh/slotmesh/examples/internal/target"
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
	servers, closeCluster, err := findServers(set.addrs)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeCluster()) }()
	client, err := connect(ctx, servers, log)
	if err != nil {
		return err
	}
	defer client.Close()
	printExamples(out, "http://"+listener.Addr().String(), set.addrs == "")
	return serve(ctx, listener, newService(client, set, log), set.drain)
}

// findServers returns the servers at addrs. If addrs is empty, it starts a cluster in this process.
// The caller must call the function `closeCluster`.
func findServers(addrs string) (servers slotmesh.Options, closeCluster func() error, err error) {
	if addrs == "" {
		cluster, err := clustertest.New(clustertest.Config{})
		if err != nil {
			return servers, nil, err
		}
		return slotmesh.Options{Addrs: cluster.Addrs()}, cluster.Close, nil
	}
	servers, err = target.Parse(addrs)
	return servers, func() error { return nil }, err
}

// connect returns a client that has reached its servers.
func connect(ctx context.Context, servers slotmesh.Options, log *slog.Logger) (*slotmesh.Client, error) {
	client := slotmesh.NewWith(&servers, func(o *slotmesh.Options) {
		o.AllowStandalone = true // also accept a plain redis-server for local development, with the rules of a cluster
		o.Trace = slotmesh.LogTrace(log)
	})

	// The client has not connected yet. Refresh reports a wrong address, password or option before the first request.
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := client.Refresh(ctx); err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return client, nil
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
