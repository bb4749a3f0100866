//go:build integration

package clustertest_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestReplicaContinuesFromTheBacklogIfItCan(t *testing.T) {
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		for _, step := range []struct{ value, stats string }{
			{"small", "sync_full:1\r\nsync_partial_ok:1\r\nsync_partial_err:0"},
			{strings.Repeat("x", 2<<20), "sync_full:2\r\nsync_partial_ok:1\r\nsync_partial_err:1"},
		} {
			require.Equal(t, "1", c.do(c.master, "client", "kill", "type", "replica"))
			require.Contains(t, c.do(c.replica, "info", "replication"), "master_link_status:down")
			c.ok(c.master, "set", "b", step.value)
			require.Equal(t, "1", c.do(c.master, "wait", 1, 0))
			require.Contains(t, c.do(c.master, "info", "stats"), step.stats)
			require.EqualValues(t, len(step.value), c.client(c.replica).StrLen(t.Context(), "b").Val())
		}
	})
}

func TestOnlyTheMasterExpiresKeys(t *testing.T) {
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		replica, ctx := c.client(c.replica), t.Context()
		c.ok(c.master, "set", "b", "old", "ex", 1)
		require.NoError(t, c.Cut(c.master, c.replica))
		c.ok(c.master, "set", "{b}new", "new", "pxat", time.Now().UnixMilli()+1000)
		c.ok(c.master, "set", "{b}gone", "gone", "ex", 1)
		c.do(c.master, "persist", "b")
		c.do(c.master, "pexpireat", "{b}new", time.Now().UnixMilli()+10_000)
		time.Sleep(3 * time.Second)
		require.ErrorIs(t, replica.Get(ctx, "b").Err(), redis.Nil, "the replica hides the key")
		require.NoError(t, c.Heal(c.master, c.replica))
		synctest.Wait()
		require.Equal(t, []any{"old", "new", nil}, replica.MGet(ctx, "b", "{b}new", "{b}gone").Val())
		require.Equal(t, 7*time.Second, replica.PTTL(ctx, "{b}new").Val())
	})
}

func TestSilentReplicationLinkTimesOut(t *testing.T) {
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		time.Sleep(2 * time.Minute)
		require.Contains(t, c.do(c.master, "info", "stats"), "sync_full:1\r\nsync_partial_ok:0", "an idle link stays up")
		require.NoError(t, c.Cut(c.master, c.replica))
		time.Sleep(62 * time.Second)
		require.Contains(t, c.do(c.master, "info", "replication"), "connected_slaves:0")
		require.Contains(t, c.do(c.replica, "info", "replication"), "master_link_status:down")
		require.NoError(t, c.Heal(c.master, c.replica))
		c.waitReady()
	})
}

func TestMessagesTravelOverTheBus(t *testing.T) {
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		for command, sub := range map[string]*redis.PubSub{
			"publish":  c.client(c.Masters()[2]).Subscribe(t.Context(), "b"),
			"spublish": c.client(c.replica).SSubscribe(t.Context(), "b"),
		} {
			synctest.Wait()
			c.do(c.master, command, "b", command)
			message, err := sub.ReceiveMessage(t.Context())
			require.NoError(t, err)
			require.Equal(t, command, message.Payload)
			require.NoError(t, sub.Close())
		}
		require.Contains(t, c.do(c.master, "cluster", "info"), "publish_sent:5\r\ncluster_stats_messages_publishshard_sent:1\r\n")
	})
}

func TestBusLinkWithTooManyUnsentBytesIsClosed(t *testing.T) {
	runElecting(t, clustertest.Config{Masters: 1}, func(t *testing.T, c electing) {
		c.ok(c.master, "config", "set", "cluster-link-sendbuf-limit", "1mb")
		require.NoError(t, c.Pause(c.replica))
		time.Sleep(time.Second)
		for range 6 {
			c.do(c.master, "publish", "b", strings.Repeat("x", 400<<10))
		}
		require.Contains(t, c.do(c.master, "cluster", "info"), "total_cluster_links_buffer_limit_exceeded:1\r\n")
	})
}
