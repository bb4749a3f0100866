package realcluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// startTimeout is the time limit for Start. It is long, so that tests do not fail on a busy
// machine.
const startTimeout = time.Minute

// Start starts a cluster with [New], and closes it when the test ends. If the test has failed, the last lines of each
// node's log are added to the test output.
//
// Start fails the test if the cluster is not ready within a minute. It first calls [Require].
func Start(tb testing.TB, cfg Config) *Cluster {
	tb.Helper()
	Require(tb)
	return start(tb, func(ctx context.Context) (*Cluster, error) { return New(ctx, cfg) })
}

func start(tb testing.TB, create func(context.Context) (*Cluster, error)) *Cluster {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), startTimeout)
	defer cancel()
	c, err := create(ctx)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			c.LogTo(tb)
		}
		if err := c.Close(); err != nil {
			tb.Error(err)
		}
	})
	return c
}

// Require skips the test without the build tag "integration". With the tag, it fails the test if there is no server,
// and says how to install one.
func Require(tb testing.TB) {
	tb.Helper()
	_, err := Find()
	skipOrFail(tb, err)
}

// ServerVersion returns the kind and the version of the server that [Start] uses.
// It skips or fails the test as [Require] does.
func ServerVersion(tb testing.TB) Version {
	tb.Helper()
	binary, err := Find()
	skipOrFail(tb, err)
	v, err := versionOf(tb.Context(), binary)
	if err != nil {
		tb.Fatal(err)
	}
	return v
}

// RequireAtLeast skips the test if the server is too old. Each argument gives the minimum version for one product,
// Redis or Valkey. If the server's product is not listed, the test is skipped too.
//
//	realcluster.RequireAtLeast(t, realcluster.Valkey(9, 0), realcluster.Redis(8, 4))
//
// RequireAtLeast also skips or fails the test as [Require] does.
func RequireAtLeast(tb testing.TB, oldest ...Version) {
	tb.Helper()
	v := ServerVersion(tb)
	if v.AtLeast(oldest...) {
		return
	}
	names := make([]string, len(oldest))
	for i, o := range oldest {
		names[i] = o.String()
	}
	tb.Skip(fmt.Errorf("the test needs at least %s, but the server is %s: set %s to the path of such a server",
		strings.Join(names, " or "), v, serverVariable))
}

// Tool returns the path of a Redis program such as redis-cli. It skips or fails the test
// as [Require] does. If SLOTMESH_SERVER is set, Tool looks in that server's directory, and may return the Valkey
// equivalent, such as valkey-cli.
func Tool(tb testing.TB, name string) (path string) {
	tb.Helper()
	path, err := FindTool(name)
	skipOrFail(tb, err)
	return path
}

func skipOrFail(tb testing.TB, err error) {
	tb.Helper()
	integration.Require(tb)
	if err != nil {
		tb.Fatal(err)
	}
}

// LogTo logs the last lines of each node's log.
func (c *Cluster) LogTo(tb testing.TB) {
	tb.Helper()
	for _, n := range c.nodes {
		tb.Logf("last lines of the log of %s:\n%s", n.addr, n.logTail())
	}
}
