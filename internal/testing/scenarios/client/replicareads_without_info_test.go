//go:build integration

package client_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestReplicaThatRestartedEmptyGetsNoReadsOfAUserWithoutInfo(t *testing.T) {
	for _, denied := range []string{"-info", "-dbsize"} {
		t.Run(denied, func(t *testing.T) {
			real(t, func(c *cluster) {
				c.Discard()
				ctx, master, replica := c.Context(), c.Masters()[0], c.replicas(0)[0]
				addUser := func(addr string) {
					c.MustDo(addr, "acl", "setuser", "app", "on", ">secret", "~*", "+@all", "-info", denied)
				}
				for _, addr := range c.Addrs() {
					addUser(addr)
				}
				c.Client = c.Connect(readingFrom(routing.PreferReplica), func(o *slotmesh.Options) {
					o.Username, o.Password, o.RefreshInterval = "app", "secret", -1
				})
				c.Eventually("reads at the replica", func() bool {
					return c.Client.Refresh(ctx) == nil && c.get(ctx, 0) == nil && c.requestsTo(replica, "get") > 0
				})
				c.MustDo(master, "config", "set", "repl-diskless-sync", "yes")
				c.MustDo(master, "config", "set", "repl-diskless-sync-delay", 3600)
				require.NoError(c.T, c.Kill(replica))
				dir, err := c.Nodes.(*realcluster.Cluster).Dir(replica)
				require.NoError(c.T, err)
				require.NoError(c.T, os.RemoveAll(filepath.Join(dir, "dump.rdb")))
				require.NoError(c.T, c.Restart(ctx, replica))
				addUser(replica)
				c.Eventually("a replica that would answer reads", func() bool {
					return strings.Contains(c.MustDo(replica, "cluster", "info").(string), "cluster_state:ok")
				})
				if denied == "-dbsize" && strings.Contains(fmt.Sprint(c.MustDo(replica, "cluster", "slots")), c.MustDo(replica, "cluster", "myid").(string)) {
					c.T.Skip("this server lists a replica that has no data")
				}
				c.reads(ctx, 0, 100)
			})
		})
	}
}

func TestReplicaOfAnEmptyShardServesAUserWithoutInfo(t *testing.T) {
	for _, denied := range [][]string{{"info"}, {"info", "dbsize"}} {
		oneReplica.Embedded(t, func(c *harness.Cluster) {
			for _, command := range denied {
				c.AnswerAll(clustertest.Selector{Command: command}, "NOPERM this user has no permissions to run this command")
			}
			client := c.Connect(readingFrom(routing.ReadReplica))
			require.ErrorIs(t, client.Get(c.Context(), "k").Err(), redis.Nil, "without %v", denied)
		})
	}
}
