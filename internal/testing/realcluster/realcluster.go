// Package realcluster starts real redis-server processes for tests: a cluster or a single server,
// on free ports of 127.0.0.1. Its methods kill, pause and restart nodes, and move slots.
//
//	c := realcluster.Start(t, realcluster.Config{Replicas: 1})
//	addrs := c.Addrs()
//	err := c.Kill(c.Masters()[0])
//
// It uses the redis-server on PATH. [Start] skips the test without the build tag "integration". With the tag,
// it fails the test if there is no server. The environment variable SLOTMESH_SERVER selects
// another server: it is the absolute path of a redis-server or valkey-server.
//
// On Linux the servers always end with the process that started them. On other systems only Close
// ends them, so they may keep running after a test binary was killed.
package realcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Config describes what to start. The zero value is a cluster of three masters without replicas.
type Config struct {
	// Masters is the number of masters. Defaults to 3. Each master serves an equal part of the
	// slots, in order.
	Masters int

	// Replicas is the number of replicas per master. Defaults to 0.
	Replicas int

	// NodeTimeout is the value of the directive cluster-node-timeout. It is rounded down to
	// milliseconds. A node that is unreachable for that long is suspected to have failed, and
	// soon after that a replica starts an election. Defaults to 2 s.
	NodeTimeout time.Duration

	// ConfigLines are additional redis.conf directives for every node, such as "maxmemory
	// 10mb". They override the directives that this package sets.
	ConfigLines []string

	// MayGoDown must be set if the test puts a master into the state "fail" and expects it to recover at once. A
	// master cannot recover in the first two seconds after its start, so with this option the start of the cluster
	// takes at least two seconds.
	MayGoDown bool

	// EmptyMasters is the number of further members, which have neither slots nor replicas. They come last in Addrs. Defaults to 0.
	EmptyMasters int

	// Standalone starts one master without cluster mode, and its replicas. Masters is ignored.
	Standalone bool

	// Sentinels is the number of Sentinels. If it is set, there is one master without cluster mode, with Replicas replicas.
	// NodeTimeout is then the time after which a Sentinel takes a silent server for down.
	Sentinels int

	// Isolated runs the first master in a separate network namespace. [Cluster.Cut] requires
	// this. [Isolation] reports whether it is possible.
	Isolated bool

	// Server is the path of the server program. Defaults to the result of [Find].
	Server string

	// Password is the password of every node. Defaults to none.
	Password string

	// TLS makes the nodes accept only TLS connections, from clients and from each other. Defaults to plain
	// connections.
	TLS *TLS
}

func (cfg Config) withDefaults() (Config, error) {
	if cfg.Masters < 0 || cfg.Replicas < 0 || cfg.NodeTimeout < 0 {
		return cfg, fmt.Errorf("negative Masters (%d), Replicas (%d) or NodeTimeout (%v)",
			cfg.Masters, cfg.Replicas, cfg.NodeTimeout)
	}
	if cfg.Masters == 0 {
		cfg.Masters = 3
	}
	if cfg.Standalone || cfg.Sentinels > 0 {
		cfg.Masters, cfg.Standalone = 1, true
	}
	if cfg.NodeTimeout == 0 {
		cfg.NodeTimeout = 2 * time.Second
	}
	return cfg, nil
}

// Cluster is a group of running redis-server processes. Its methods are safe for concurrent
// use. Their errors name the node and the step that failed.
type Cluster struct {
	cfg      Config
	binary   string
	version  Version
	dir      string
	spawn    *spawner
	isolated *network // network of the first master; nil unless Config.Isolated is set

	// nodes contains the masters first, and then the replicas. The i-th replica belongs to
	// master i mod Masters. The slice does not change after New has returned.
	nodes     []*node
	sentinels []*node

	closed    atomic.Bool
	closeOnce sync.Once
	closeErr  error

	mu         sync.Mutex
	migrations map[uint16]migration // the slots that are being moved
}

var errClosed = errors.New("the cluster is closed")

// New starts the servers that cfg describes, and returns when the cluster is ready: see
// [Cluster.WaitReady]. The caller must call Close, which also removes the temporary files.
//
// If ctx ends first or a server fails to start, New stops all servers and removes their files.
func New(ctx context.Context, cfg Config) (*Cluster, error) {
	c, err := prepare(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("realcluster: start: %w", err)
	}
	return c.started(ctx)
}

// started returns c after its servers have started. If that fails, it closes c.
func (c *Cluster) started(ctx context.Context) (*Cluster, error) {
	if err := c.bringUp(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("realcluster: start: %w", err), c.Close())
	}
	return c, nil
}

func prepare(ctx context.Context, cfg Config) (_ *Cluster, err error) {
	binary := cfg.Server
	if binary == "" {
		if binary, err = Find(); err != nil {
			return nil, err
		}
	}
	version, err := versionOf(ctx, binary)
	if err != nil {
		return nil, err
	}
	return newCluster(cfg, binary, version)
}

func newCluster(cfg Config, binary string, version Version) (*Cluster, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "realcluster-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		cfg: cfg, binary: binary, version: version, dir: dir,
		spawn:      newSpawner(),
		nodes:      make([]*node, cfg.Masters*(1+cfg.Replicas)+cfg.EmptyMasters),
		migrations: map[uint16]migration{},
	}
	for i := range c.nodes {
		c.nodes[i] = &node{host: localhost, args: []string{configName}}
		if version.Kind == kindKvrocks {
			c.nodes[i].args = []string{"-c", configName}
		}
	}
	return c, nil
}

func (c *Cluster) bringUp(ctx context.Context) error {
	if c.cfg.Isolated {
		if err := c.isolate(ctx); err != nil {
			return err
		}
	}
	if err := c.launchAll(ctx); err != nil {
		return err
	}
	if c.cfg.Sentinels > 0 {
		return c.startSentinels(ctx)
	}
	if c.cfg.Standalone {
		return c.attachStandaloneReplicas(ctx)
	}
	if c.version.Kind == kindKvrocks {
		return c.joinKvrocks(ctx)
	}
	if err := c.join(ctx); err != nil {
		return err
	}
	return c.awaitReady(ctx)
}

// Addrs returns the addresses of all nodes, including those that are down. The addresses are
// "127.0.0.1:port", unless Config.Isolated is set. The masters come first, then the first
// replica of each master in the same order, then the second replicas, and so on.
func (c *Cluster) Addrs() []string {
	addrs := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		addrs[i] = n.addr
	}
	return addrs
}

// Masters returns the addresses of the nodes that were masters at the start, in the order of their
// slots.
func (c *Cluster) Masters() []string { return c.Addrs()[:c.cfg.Masters] }

// Version returns the kind and the version of the servers.
func (c *Cluster) Version() Version { return c.version }

// Close kills the servers, waits until they have ended, and removes their files. Further calls
// return the same result.
func (c *Cluster) Close() error {
	c.closeOnce.Do(func() { c.closeErr = c.close() })
	return c.closeErr
}

func (c *Cluster) close() error {
	c.closed.Store(true)
	var errs []error
	for _, n := range slices.Concat(c.sentinels, c.nodes) {
		if err := n.retire(); err != nil {
			errs = append(errs, fmt.Errorf("realcluster: close: kill %s: %w", n.addr, err))
		}
		n.releasePort()
	}
	c.spawn.stop()
	if c.isolated != nil {
		if err := c.isolated.remove(); err != nil {
			errs = append(errs, fmt.Errorf("realcluster: close: %w", err))
		}
	}
	if err := removeFiles(c.dir); err != nil {
		errs = append(errs, fmt.Errorf("realcluster: close: %w", err))
	}
	return errors.Join(errs...)
}
