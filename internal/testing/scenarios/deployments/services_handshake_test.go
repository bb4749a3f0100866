//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const servicePassword = "s3cr3t"

func TestRefusedHelloFallsBackToRESP2(t *testing.T) {
	for _, answer := range []string{
		"ERR Unknown command 'HELLO'",
		"ERR unsupported command `hello`",
		"NOAUTH Authentication required",
		"NOPERM this user has no permissions to run the 'hello' command",
		"the proxy does not like this",
	} {
		t.Run(answer, func(t *testing.T) {
			harness.Config{Password: servicePassword}.Embedded(t, func(c *harness.Cluster) {
				c.AnswerAll(clustertest.Selector{Command: "hello"}, answer)
				named := c.CountRequests(clustertest.Selector{Command: "set", Client: "shop"})
				client := c.Connect(func(o *slotmesh.Options) { o.ClientName = "shop" })
				require.NoError(c.T, client.Set(c.Context(), "key", "value", 0).Err())
				require.Equal(c.T, 1, named.Hits())
			})
		})
	}
}

func TestClientMayHaveThePasswordBeforeTheServers(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		for _, protocol := range []int{2, 3} {
			c.RequireWorks(c.Connect(func(o *slotmesh.Options) { o.Password, o.Protocol = servicePassword, protocol }))
		}
	})
}

func TestMissingOrWrongPasswordNamesTheOption(t *testing.T) {
	harness.Config{Masters: 1, Password: servicePassword}.Run(t, func(c *harness.Cluster) {
		for _, o := range []slotmesh.Options{{Protocol: 2}, {Protocol: 3}, {Protocol: 2, Password: "other"}, {Protocol: 3, Password: "other"}} {
			o.Addrs, o.Dialer = c.Addrs(), c.Dialer
			err := harness.ConnectError(c.T, o)
			require.ErrorContains(c.T, err, "Options.Password")
		}
	})
}

func TestOnConnectMayAuthenticate(t *testing.T) {
	harness.Config{Password: servicePassword}.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) {
			o.Password = ""
			o.OnConnect = func(ctx context.Context, conn *redis.Conn) error { return conn.Auth(ctx, servicePassword).Err() }
		})
		c.RequireWorks(client)
		require.NoError(c.T, client.ForEachMaster(c.Context(), ping))
	})
}

func ping(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }

func TestProxyThatQuotesTheCommandRevealsNoPassword(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.AnswerAll(clustertest.Selector{Command: "hello"}, "ERR cannot run: HELLO 3 AUTH default "+servicePassword)
		c.AnswerAll(clustertest.Selector{Command: "auth"}, "ERR cannot run: AUTH "+servicePassword)
		err := harness.ConnectError(c.T, slotmesh.Options{Addrs: c.Addrs(), Dialer: c.Dialer, Password: servicePassword})
		require.ErrorContains(c.T, err, "cannot run: AUTH")
		require.NotContains(c.T, err.Error(), servicePassword)
	})
}

func TestTokensThatAlwaysChangeCloseNoConnection(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		addr := c.Addrs()[0]
		c.MustDo(addr, "acl", "setuser", "app", "on", "nopass", "~*", "+@all")
		var tokens atomic.Int64
		client := c.Connect(func(o *slotmesh.Options) {
			o.CredentialsProvider = func() (string, string) { return "app", fmt.Sprint("token", tokens.Add(1)) }
		})
		work := func() {
			c.Callers.Go(func() { _ = client.BLPop(c.Context(), time.Second, "jobs") })
			time.Sleep(100 * time.Millisecond) // does not really wait: the test runs in virtual time
			c.RequireWorks(client)
			require.NoError(c.T, client.Refresh(c.Context()))
			time.Sleep(2 * time.Second) // does not really wait: the test runs in virtual time
		}
		work()
		dials, logins := c.Network.Dials(addr), c.CountRequests(clustertest.Selector{Command: "auth"})
		for range 5 {
			work()
		}
		require.Equal(c.T, dials, c.Network.Dials(addr))
		require.GreaterOrEqual(c.T, logins.Hits(), 5*3, "the shared, the idle and the blocked connection get each token")
	})
}

func TestReplicaWithoutReadOnlyLeavesReadsToTheMaster(t *testing.T) {
	harness.Config{Masters: 1, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		refusal := c.AnswerAll(clustertest.Selector{Command: "readonly"}, "ERR unknown command 'READONLY'")
		atReplica := c.CountRequests(clustertest.Selector{Addr: c.Addrs()[1], Command: "get"})
		client := c.Connect(func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferReplica })
		require.NoError(c.T, client.Set(c.Context(), "key", "value", 0).Err())
		read := func() {
			for range 10 {
				require.Equal(c.T, "value", client.Get(c.Context(), "key").Val())
			}
		}
		read()
		require.Equal(c.T, 1, atReplica.Hits(), "only the first read finds out")
		require.NoError(c.T, client.ForEachSlave(c.Context(), ping))

		refusal.Remove()
		time.Sleep(2 * time.Minute) // does not really wait: the test runs in virtual time
		read()
		require.Equal(c.T, 11, atReplica.Hits())
		require.Len(c.T, c.Events.TakeRedirects(), 1)
	})
}

func TestDatabaseThatTheClusterLacksNamesTheOption(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		err := harness.ConnectError(c.T, slotmesh.Options{Addrs: c.Addrs(), Dialer: c.Dialer, DB: 1})
		require.ErrorContains(c.T, err, "Options.DB")
		require.ErrorContains(c.T, err, "cluster-databases")
	})
}

func TestDatabasesOfAValkeyCluster(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(9, 0))
	harness.Config{Lines: []string{"cluster-databases 4"}}.Real(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) { o.DB = 2 })
		keys := harness.KeysOfMasters(client, 2)
		for _, key := range keys {
			require.NoError(c.T, client.Set(c.Context(), key, "two", 0).Err())
			require.Equal(c.T, redis.Nil, c.Client.Get(c.Context(), key).Err())
		}
		require.NoError(c.T, c.Client.Set(c.Context(), "other", "zero", 0).Err())
		scanned := slices.Collect(client.Scan(c.Context(), 0, "", 100).Iterator().Vals(c.Context()))
		require.ElementsMatch(c.T, keys, scanned)
		require.EqualValues(c.T, len(keys), client.DBSize(c.Context()).Val())
	})
}
