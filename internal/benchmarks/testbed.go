package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/realcluster"
)

// startCluster starts three masters. They use TLS if `secure` is not nil. The node timeout is long, so that the
// cluster does not mark a busy or stopped node as failed.
func startCluster(ctx context.Context, secure *realcluster.TLS) (*realcluster.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	config := realcluster.Config{NodeTimeout: 2 * time.Minute, TLS: secure}
	if secure != nil {
		config.ConfigLines = []string{"tls-auth-clients no"}
	}
	return realcluster.New(ctx, config)
}

// testbed provides clusters, keys and proxies. It creates each of them when a workload first needs it.
type testbed struct {
	plain, secure loadedCluster
	proxies       map[string]string // node address -> proxy address, for the plain cluster
	cleanups      []func() error
}

// loadedCluster is a cluster and the keys that it holds.
type loadedCluster struct {
	config   clients.Config // has no addresses until the cluster runs
	datasets []worker.Dataset
}

// prepare sets up the cluster, the data and any proxies for the workload c. It returns the configuration for the
// clients.
func (t *testbed) prepare(ctx context.Context, c worker.Cell) (config clients.Config, err error) {
	cluster, start := &t.plain, t.startPlain
	if c.Network == worker.TLS {
		cluster, start = &t.secure, t.startSecure
	}
	if cluster.config.Addrs == nil {
		if err := start(ctx); err != nil {
			return config, err
		}
	}
	if err := cluster.load(ctx, c.Dataset()); err != nil {
		return config, err
	}
	config = cluster.config
	if c.IsHuge() {
		config.Timeout = time.Minute
	}
	if c.Network == worker.Delayed {
		config.Proxies, err = t.delayingProxies()
	}
	return config, err
}

func (c *loadedCluster) load(ctx context.Context, d worker.Dataset) error {
	if slices.Contains(c.datasets, d) {
		return nil
	}
	config := c.config
	config.Timeout = time.Minute
	if err := d.Preload(ctx, config); err != nil {
		return fmt.Errorf("preload: %w", err)
	}
	c.datasets = append(c.datasets, d)
	return nil
}

func (t *testbed) startPlain(ctx context.Context) error { return t.start(ctx, &t.plain, nil) }

func (t *testbed) startSecure(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "slotmesh-certificate-")
	if err != nil {
		return err
	}
	t.cleanups = append(t.cleanups, func() error { return os.RemoveAll(dir) })
	path, certificate, err := writeCertificate(dir)
	if err != nil {
		return err
	}
	t.secure.config.CA = certificate
	return t.start(ctx, &t.secure, &realcluster.TLS{Cert: path, Key: path, CA: path, Client: t.secure.config.TLS()})
}

func (t *testbed) start(ctx context.Context, c *loadedCluster, secure *realcluster.TLS) error {
	cluster, err := startCluster(ctx, secure)
	if err != nil {
		return err
	}
	t.cleanups = append(t.cleanups, cluster.Close)
	c.config.Addrs = cluster.Addrs()
	return nil
}

func (t *testbed) delayingProxies() (map[string]string, error) {
	if t.proxies != nil {
		return t.proxies, nil
	}
	proxies := map[string]string{}
	for _, addr := range t.plain.config.Addrs {
		listener, err := startDelayingProxy(addr)
		if err != nil {
			return nil, err
		}
		t.cleanups = append(t.cleanups, listener.Close)
		proxies[addr] = listener.Addr().String()
	}
	t.proxies = proxies
	return proxies, nil
}

func (t *testbed) close() (err error) {
	for _, cleanup := range slices.Backward(t.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}
