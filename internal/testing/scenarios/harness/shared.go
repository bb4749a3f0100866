//go:build integration

package harness

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// sharedCluster is a real cluster that several tests of a package use, one after the other.
type sharedCluster struct {
	ready   chan struct{} // closed when the fields `cluster` and `err` are set
	cluster *realcluster.Cluster
	err     error
	slots   atomic.Int32
	broken  atomic.Bool
}

var shared struct {
	sync.Mutex
	open     bool                      // true while Main runs
	clusters map[string]*sharedCluster // the key is the cluster's configuration, formatted as a string
}

// Main runs the tests of a package, stops their real clusters and exits.
func Main(m *testing.M) {
	debug.SetGCPercent(400) // collect less often: scenarios have a small heap, but many stacks to scan
	shared.open, shared.clusters = true, make(map[string]*sharedCluster)
	code := m.Run()
	for _, s := range shared.clusters {
		s.stop()
	}
	os.Exit(code)
}

func (s *sharedCluster) stop() {
	if <-s.ready; s.cluster != nil {
		_ = s.cluster.Close()
	}
}

// real converts cfg into the configuration for a cluster of real servers.
func (cfg Config) real() realcluster.Config {
	// Some tests leave one slot without a master. This setting makes the cluster keep serving the other slots.
	lines := append([]string{"cluster-require-full-coverage no"}, cfg.Lines...)
	// The node timeout is long enough that a busy machine or a paused node does not cause a failover.
	return realcluster.Config{Masters: cfg.Masters, Replicas: cfg.Replicas, ConfigLines: lines, Password: cfg.Password, NodeTimeout: 5 * time.Second}
}

// startReal starts the real cluster of this Config, unless it is already running. It does not wait until
// the cluster is ready.
func (cfg Config) startReal() *sharedCluster {
	real := cfg.real()
	key := fmt.Sprintf("%+v", real)
	shared.Lock()
	defer shared.Unlock()
	if !shared.open {
		return nil
	}
	s := shared.clusters[key]
	if s != nil && !s.broken.Load() {
		return s
	}
	if s != nil {
		s.stop()
	}
	s = &sharedCluster{ready: make(chan struct{})}
	shared.clusters[key] = s
	go func() {
		defer close(s.ready)
		ctx, cancel := context.WithTimeout(context.Background(), Timeout)
		defer cancel()
		s.cluster, s.err = realcluster.New(ctx, real)
	}()
	return s
}

// shareReal returns the real cluster of this Config. It skips or fails the test as realcluster.Require does.
func (cfg Config) shareReal(t *testing.T) *sharedCluster {
	t.Helper()
	realcluster.Require(t)
	s := cfg.startReal()
	require.NotNil(t, s, "the package has no TestMain that calls harness.Main")
	<-s.ready
	if s.err != nil {
		s.broken.Store(true)
	}
	require.NoError(t, s.err)
	return s
}
