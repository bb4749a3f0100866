//go:build integration

package client_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// refusals lists errors with which a node refuses reads for some time.
var refusals = []string{
	harness.Loading,
	harness.MasterDown,
	harness.ClusterDown,
	harness.Busy,
	harness.MaxClients,
}

// refuse makes nodes answer all reads with an error, until the faults are removed.
func (c *cluster) refuse(reply string, addrs ...string) (faults []*clustertest.ActiveFault) {
	for _, addr := range addrs {
		faults = append(faults, c.AnswerAll(clustertest.Selector{Addr: addr, Command: "get"}, reply))
	}
	return faults
}

// If a replica refuses reads, the other replicas answer them. If all replicas refuse, the master answers.
// Occasionally a read takes longer, because the client tries a refusing replica again.
func TestHeavy_ReadsAvoidReplicasThatRefuse(t *testing.T) {
	for _, reply := range refusals {
		for refusing := 1; refusing <= 2; refusing++ {
			for _, from := range []routing.ReadFrom{routing.PreferReplica, routing.ReadNearest} {
				t.Run(fmt.Sprintf("%s/%d of 2/%v", strings.Fields(reply)[0], refusing, from), func(t *testing.T) {
					embedded(t, harness.Config{Replicas: 2}, func(c *cluster) {
						t := c.T
						handles := c.refuse(reply, c.replicas(0)[:refusing]...)
						longest, all := c.timeReads(c.T.Context(), 200)
						t.Logf("200 reads: %v, the longest %v", all, longest)
						require.LessOrEqual(t, longest, 50*time.Millisecond)
						require.LessOrEqual(t, all, 250*time.Millisecond)
						for _, h := range handles {
							h.Remove()
						}
						time.Sleep(time.Second)
						c.forget()
						c.reads(c.T.Context(), 0, 200)
						if from == routing.PreferReplica {
							for _, n := range c.requestsOf(c.replicas(0), "get") {
								require.Greater(t, n, 50, "it is read from again")
							}
						}
					}, readingFrom(from))
				})
			}
		}
	}
}

func TestReadsAvoidAMasterThatRefuses(t *testing.T) {
	for _, reply := range refusals {
		t.Run(strings.Fields(reply)[0], func(t *testing.T) {
			embedded(t, harness.Config{Replicas: 1}, func(c *cluster) {
				t := c.T
				handles := c.refuse(reply, c.Masters()[0])
				longest, all := c.timeReads(c.T.Context(), 200)
				t.Logf("200 reads: %v, the longest %v", all, longest)
				require.LessOrEqual(t, longest, 20*time.Millisecond)
				require.LessOrEqual(t, all, 100*time.Millisecond)
				handles[0].Remove()
				time.Sleep(time.Second)
				c.forget()
				c.reads(c.T.Context(), 0, 100)
				c.requireOnly(byMasters, "get")
			}, readingFrom(routing.PreferMaster))
		})
	}
}

func TestReplicaThatRestartedEmptyGetsNoReadsUntilItHasTheData(t *testing.T) {
	real(t, func(c *cluster) {
		c.Discard()
		ctx, master, replica := c.Context(), c.Masters()[0], c.replicas(0)[0]
		servesReads := func() bool { return c.get(ctx, 0) == nil && c.requestsTo(replica, "get") > 0 }
		c.Eventually("reads at the replica", servesReads)
		c.MustDo(master, "config", "set", "repl-diskless-sync", "yes")
		c.MustDo(master, "config", "set", "repl-diskless-sync-delay", 3600)
		require.NoError(c.T, c.Kill(replica))
		dir, err := c.Nodes.(*realcluster.Cluster).Dir(replica)
		require.NoError(c.T, err)
		require.NoError(c.T, os.RemoveAll(filepath.Join(dir, "dump.rdb")))
		require.NoError(c.T, c.Restart(ctx, replica))
		c.Eventually("a replica that would answer reads", func() bool {
			return strings.Contains(c.MustDo(replica, "cluster", "info").(string), "cluster_state:ok")
		})

		c.forget()
		c.reads(ctx, 0, 100)
		require.Zero(c.T, c.requestsTo(replica, "get"))

		c.MustDo(master, "config", "set", "repl-diskless-sync-delay", 0)
		c.Eventually("reads at the replica again", func() bool { return c.Client.Refresh(ctx) == nil && servesReads() })
	}, readingFrom(routing.PreferReplica))
}
