//go:build integration

package clustertest_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

// namedMaster returns the master that a Sentinel names.
func namedMaster(t *testing.T, c *clustertest.Cluster, sentinel string) string {
	t.Helper()
	reply, err := c.Do(t.Context(), sentinel, "sentinel", "get-master-addr-by-name", "mymaster")
	require.NoError(t, err)
	return net.JoinHostPort(reply.([]any)[0].(string), reply.([]any)[1].(string))
}

func TestClientFollowsSentinels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := clustertest.Start(t, clustertest.Config{
			Replicas: 2, Sentinels: 3, InMemory: true, Password: "secret", TLS: clustertest.ValidCertificate,
			Managed: clustertest.NoAdmin, Version: "valkey-9.1", Parameters: map[string]string{"databases": "4"},
		})
		require.Len(t, c.Addrs(), 3)
		require.Empty(t, c.Spares())
		client, master := c.Client(t, inDatabase(3)), c.Addrs()[0]
		for i := range 6 {
			next := c.Addrs()[(i+1)%3]
			if i%2 == 0 {
				require.NoError(t, c.Kill(master))
			}
			require.NoError(t, c.Promote(ctx, next))
			synctest.Wait()
			count, err := client.Incr(ctx, "count").Result()
			require.NoError(t, err)
			require.EqualValues(t, i+1, count)
			require.NoError(t, c.Restart(ctx, master))
			require.NoError(t, c.Restart(ctx, c.Sentinels()[i%3]))
			require.NoError(t, c.WaitReady(ctx))
			master = next
		}
		require.NoError(t, c.Flush(ctx))
		require.ErrorIs(t, client.Get(ctx, "count").Err(), redis.Nil)
		require.ErrorContains(t, c.Promote(ctx, c.Sentinels()[0]), "it is a Sentinel")
	})
}

func TestSentinelLearnsOfMissedFailover(t *testing.T) {
	ctx := t.Context()
	c := clustertest.Start(t, clustertest.Config{Replicas: 1, Sentinels: 4})
	old, next, s := c.Addrs()[0], c.Addrs()[1], c.Sentinels()
	require.NoError(t, c.Lag(s[0]))
	require.NoError(t, c.Cut(s[1], next))
	require.NoError(t, c.Pause(s[2]))
	require.NoError(t, c.Kill(s[3]))
	_, err := c.Do(ctx, s[0], "sentinel", "ckquorum", "mymaster")
	require.ErrorContains(t, err, "NOQUORUM 2 usable")

	require.NoError(t, c.Promote(ctx, next))
	require.NoError(t, c.Restart(ctx, s[1]))
	require.Equal(t, old, namedMaster(t, c, s[0]))
	require.Equal(t, old, namedMaster(t, c, s[1]))

	require.NoError(t, c.CatchUp(s[0]))
	require.NoError(t, c.Heal(s[1], next))
	require.NoError(t, c.Resume(s[2]))
	require.NoError(t, c.Restart(ctx, s[3]))
	for _, sentinel := range s {
		require.Equal(t, next, namedMaster(t, c, sentinel))
	}
}

func TestSentinelReportsReplicaWithoutLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Replicas: 1, Sentinels: 1, InMemory: true})
		replicas := func() string {
			reply, err := c.Do(t.Context(), c.Sentinels()[0], "sentinel", "replicas", "mymaster")
			require.NoError(t, err)
			return fmt.Sprint(reply)
		}
		require.NoError(t, c.Cut(c.Addrs()[0], c.Addrs()[1]))
		time.Sleep(time.Minute)
		require.NoError(t, c.Pause(c.Addrs()[0])) // another change must not restart the count
		require.Contains(t, replicas(), "master-link-down-time 60000 master-link-status err")
		require.NoError(t, c.Resume(c.Addrs()[0]))
		require.NoError(t, c.Heal(c.Addrs()[0], c.Addrs()[1]))
		require.Contains(t, replicas(), "master-link-down-time 0 master-link-status ok")
	})
}

func TestFaultAppliesToSentinelOnlyByAddress(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{Sentinels: 1})
	sentinel := c.Sentinels()[0]
	c.Fault(clustertest.Fault{Kind: clustertest.Reset})
	require.Equal(t, c.Addrs()[0], namedMaster(t, c, sentinel))
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: sentinel, Command: "sentinel myid"}, Kind: clustertest.Reset})
	_, err := c.Do(t.Context(), sentinel, "sentinel", "myid")
	require.Error(t, err)
}

func TestGoRedisReadsFromReplicasOfSentinels(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{Replicas: 2, Sentinels: 1})
	require.NoError(t, c.Set(t.Context(), "k", "v"))
	require.NoError(t, c.Kill(c.Addrs()[1]))
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: c.Sentinels(), ReplicaOnly: true})
	defer client.Close()
	require.Equal(t, "v", client.Get(t.Context(), "k").Val())
	require.ErrorContains(t, client.Del(t.Context(), "k").Err(), "READONLY")
}
