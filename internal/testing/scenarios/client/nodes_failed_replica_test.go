//go:build integration

package client_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A replica that accepts connections might have clients and subscribers, so their lists are incomplete without it.
func TestQueryForAllNodesGoesOnWithoutAFailedReplicaIfItsResultIsComplete(t *testing.T) {
	for name, fail := range map[string]func(c *harness.Cluster, addr string){
		"refuses connections": func(c *harness.Cluster, addr string) { require.NoError(c.T, c.Kill(addr)) },
		"hangs":               func(c *harness.Cluster, addr string) { require.NoError(c.T, c.Faults.Pause(addr)) },
		"loads its data": func(c *harness.Cluster, addr string) {
			c.AnswerAll(clustertest.Selector{Addr: addr}, "LOADING Redis is loading the dataset in memory")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplicas.Embedded(t, func(c *harness.Cluster) {
				client, failed, healthy := c.Client, c.Addrs()[3], c.Addrs()[4]
				subscriber, err := c.Faults.Dial(c.Context(), healthy)
				require.NoError(c.T, err)
				defer subscriber.Close()
				_, err = subscriber.Write([]byte("subscribe news\r\n"))
				require.NoError(c.T, err)
				_, err = subscriber.Read(make([]byte, 1)) // the confirmation
				require.NoError(c.T, err)
				fail(c, failed)
				isDown := name == "refuses connections"
				for range 3 { // before and after the client has noticed the failure
					ctx := c.Within(3 * time.Second)
					require.NoError(c.T, client.ConfigGet(ctx, "timeout").Err())
					counts, list := client.PubSubNumSub(ctx, "news"), client.ClientList(c.Within(3*time.Second))
					if isDown {
						require.Equal(c.T, map[string]int64{"news": 1}, counts.Val(), "the other replicas count")
						require.NoError(c.T, list.Err())
					} else {
						require.ErrorContains(c.T, counts.Err(), failed)
						require.ErrorContains(c.T, list.Err(), failed)
					}
				}
				require.ErrorContains(c.T, client.ConfigSet(c.Within(time.Second), "timeout", "0").Err(), failed, "a change needs all nodes")
			})
		})
	}
}

func TestQueryForAllNodesReportsAFailedMasterAndTheErrorOfAReplica(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		master, replica := c.Addrs()[0], c.Addrs()[3]
		c.AnswerErrors(clustertest.Selector{Addr: replica, Command: "config get"}, "ERR unknown command")
		require.ErrorContains(c.T, c.Client.ConfigGet(c.Context(), "timeout").Err(), replica)
		require.NoError(c.T, c.Faults.Pause(master))
		require.ErrorContains(c.T, c.Client.ConfigGet(c.Within(3*time.Second), "timeout").Err(), master)
	})
}
