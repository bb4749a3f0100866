package realcluster

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// kvrocksVariable is the environment variable with the path of the program kvrocks.
const kvrocksVariable = "SLOTMESH_KVROCKS"

// StartKvrocks is like Start, for Apache Kvrocks. It skips the test unless SLOTMESH_KVROCKS is set. Of the Config, only
// Masters and Standalone count.
//
// Kvrocks has no cluster bus, so the methods for failovers and migrations do not work. Its CLUSTERX commands do, with
// the IDs of KvrocksID. The version of the topology is 1.
func StartKvrocks(tb testing.TB, cfg Config) *Cluster {
	tb.Helper()
	integration.Require(tb)
	binary := os.Getenv(kvrocksVariable)
	if binary == "" {
		tb.Skipf("set %s to the absolute path of kvrocks, or run make servers", kvrocksVariable)
	}
	return start(tb, func(ctx context.Context) (*Cluster, error) {
		c, err := newCluster(Config{Masters: cfg.Masters, Standalone: cfg.Standalone}, binary, Version{Kind: kindKvrocks})
		if err != nil {
			return nil, err
		}
		return c.started(ctx)
	})
}

const kindKvrocks = "Kvrocks"

// KvrocksID returns the node ID of the i-th master.
func KvrocksID(i int) string { return fmt.Sprintf("%040d", i+1) }

func (c *Cluster) kvrocksConfig(n *node) string {
	lines := []string{"bind " + n.host, "port " + strconv.Itoa(n.port), "dir " + n.dir, "log-dir stdout", "workers 2"}
	if !c.cfg.Standalone {
		lines = append(lines, "cluster-enabled yes")
	}
	return strings.Join(lines, "\n") + "\n"
}

// joinKvrocks tells each node the whole topology.
func (c *Cluster) joinKvrocks(ctx context.Context) error {
	var topology []string
	for i, n := range c.nodes {
		first, next := i*slots/len(c.nodes), (i+1)*slots/len(c.nodes)
		topology = append(topology, fmt.Sprintf("%s %s %d master - %d-%d", KvrocksID(i), n.host, n.port, first, next-1))
	}
	for i, n := range c.nodes {
		if _, err := c.call(ctx, n, "CLUSTERX", "SETNODEID", KvrocksID(i)); err != nil {
			return err
		}
		if _, err := c.call(ctx, n, "CLUSTERX", "SETNODES", strings.Join(topology, "\n"), 1); err != nil {
			return err
		}
	}
	return nil
}
