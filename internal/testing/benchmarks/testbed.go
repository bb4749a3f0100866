package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/proxy"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/servers"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const defaultShards = 3

// serviceCores divides the cores between the client of a service and everything else. Both results are nil if that is
// not possible.
func serviceCores() (client, others []int) {
	last := len(allCores) - 1
	if last < 1 {
		return nil, nil
	}
	return allCores[last:], allCores[:last]
}

// testbed provides the cluster, the keys and the proxy for one cell after the other. Only one cluster runs at a time,
// because idle servers use CPU time too.
type testbed struct {
	addrs []string // a running cluster for the microbenchmarks, or nil

	kind     clusterKind // zero while there is no cluster
	config   clients.Config
	datasets []worker.Dataset // the keys that the cluster holds
	proxy    *proxy.Proxy     // nil for the microbenchmarks
	cleanups []func() error
}

type clusterKind struct {
	shards       int
	tls, service bool
}

// prepare sets up the cluster and the data for a cell. It returns the configuration for the clients.
func (t *testbed) prepare(ctx context.Context, c worker.Cell) (clients.Config, error) {
	if kind := (clusterKind{cmp.Or(c.Shards, defaultShards), c.TLS, c.IsService()}); kind != t.kind {
		if err := t.close(); err != nil {
			return clients.Config{}, err
		}
		if err := t.start(ctx, kind); err != nil {
			return clients.Config{}, err
		}
		t.kind = kind
	}
	config := t.config
	if d := c.Dataset(); !slices.Contains(t.datasets, d) {
		if err := d.Preload(ctx, config); err != nil {
			return config, fmt.Errorf("preload: %w", err)
		}
		t.datasets = append(t.datasets, d)
	}
	if c.IsService() {
		config.Proxies, config.Instrumented = t.proxy.Addrs, true
		config.PoolSize = c.Callers * defaultShards / t.kind.shards
	}
	return config, nil
}

func (t *testbed) start(ctx context.Context, kind clusterKind) (err error) {
	if !kind.service && t.addrs != nil {
		t.config.Addrs = t.addrs
		return nil
	}
	if _, cores := serviceCores(); kind.service && cores != nil {
		t.cleanups = append(t.cleanups, func() error { return pin(os.Getpid(), allCores) })
		if err := pin(os.Getpid(), cores); err != nil { // the servers inherit the cores
			return err
		}
	}
	cluster, err := servers.Start(ctx, realcluster.Config{Masters: kind.shards}, kind.tls)
	if err != nil {
		return err
	}
	t.cleanups = append(t.cleanups, cluster.Close)
	t.config = cluster.Config
	if kind.service {
		if t.proxy, err = proxy.Start(cluster.Addrs()); err != nil {
			return err
		}
		t.cleanups = append(t.cleanups, t.proxy.Close)
	}
	return nil
}

// setRoundTrip sets the delay of the proxy so that a PING from the client's core takes the time `want`. It returns the
// time that a PING takes afterwards.
func (t *testbed) setRoundTrip(ctx context.Context, config clients.Config, want time.Duration) (time.Duration, error) {
	p, err := startProcess(ctx, "ping", "", true)
	if err != nil {
		return 0, err
	}
	defer p.close()
	for delay, attempt := want, 1; ; attempt++ {
		t.proxy.SetDelay(delay, 0)
		response, err := p.request(worker.Request{Ping: &config}, 0)
		excess := response.Ping - want
		if err != nil || excess.Abs() < want/30 || attempt == 5 {
			return response.Ping, err
		}
		// Subtract the time that the sockets and the server need. The limit keeps a delay even if another program has
		// disturbed the measurement.
		delay = min(max(delay-excess, want/2), want)
	}
}

// close stops the cluster. The testbed can then start another.
func (t *testbed) close() (err error) {
	for _, cleanup := range slices.Backward(t.cleanups) {
		err = errors.Join(err, cleanup())
	}
	*t = testbed{addrs: t.addrs}
	return err
}
