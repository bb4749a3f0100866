//go:build integration

package clustertest_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

// A subscriber is a go-redis client for one node, with the messages that it has received.
type subscriber struct {
	t   *testing.T
	sub *redis.PubSub
}

// subscribe connects to the node at addr, and calls `open` to start a subscription there.
func subscribe(t *testing.T, c *clustertest.Cluster, addr string, open func(*redis.Client) *redis.PubSub) *subscriber {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: addr, Dialer: c.Dialer, DisableIdentity: true, MaxRetries: -1})
	s := &subscriber{t, open(client)}
	t.Cleanup(func() {
		_ = s.sub.Close()
		_ = client.Close()
	})
	_, err := s.sub.Receive(t.Context())
	require.NoError(t, err)
	return s
}

func channel(name string) func(*redis.Client) *redis.PubSub {
	return func(client *redis.Client) *redis.PubSub { return client.Subscribe(context.Background(), name) }
}

func shardChannel(name string) func(*redis.Client) *redis.PubSub {
	return func(client *redis.Client) *redis.PubSub { return client.SSubscribe(context.Background(), name) }
}

// next returns the payload of the next message. For a subscription confirmation, it returns the kind, such as
// "subscribe". It returns "" if nothing arrives.
func (s *subscriber) next() string {
	s.t.Helper()
	switch m, err := s.sub.ReceiveTimeout(s.t.Context(), time.Second); m := m.(type) {
	case *redis.Message:
		return m.Payload
	case *redis.Subscription:
		return m.Kind
	default:
		require.ErrorContains(s.t, err, "timeout")
		return ""
	}
}

func TestPublishReachesSubscribersOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 2, Replicas: 1, InMemory: true})
		var all []*subscriber
		for _, addr := range c.Addrs() {
			all = append(all, subscribe(t, c, addr, channel("news")))
		}
		for i, addr := range c.Addrs() {
			receivers, err := c.Do(t.Context(), addr, "PUBLISH", "news", i)
			require.NoError(t, err)
			require.EqualValues(t, 1, receivers) // the reply counts only the subscribers of this node
		}
		for _, s := range all {
			for range c.Addrs() {
				require.NotEmpty(t, s.next())
			}
			require.Empty(t, s.next())
		}
	})
}

// A go-redis subscriber sends PING if it has received no message for 3 seconds. The reply to PING differs between
// RESP2 and RESP3, so the test runs with both protocols.
func TestIdleChannelOfGoRedisStaysOpen(t *testing.T) {
	for protocol := 2; protocol <= 3; protocol++ {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Masters: 2, InMemory: true})
			client := redis.NewClient(&redis.Options{Addr: c.Addrs()[0], Dialer: c.Dialer, Protocol: protocol})
			defer client.Close()
			sub := client.Subscribe(t.Context(), "news")
			defer sub.Close()
			messages := sub.Channel()
			time.Sleep(time.Minute) // virtual time: no real delay
			_, err := c.Do(t.Context(), c.Addrs()[1], "PUBLISH", "news", "m")
			require.NoError(t, err)
			require.Equal(t, "m", (<-messages).Payload)
			require.NoError(t, sub.Close())
			sent, err := c.Commands(c.Addrs()[0])
			require.NoError(t, err)
			pings, subscriptions := 0, 0
			for _, command := range sent {
				switch command.Args[0] {
				case "ping":
					pings++
				case "subscribe":
					subscriptions++
				}
			}
			require.Greater(t, pings, 10)
			require.Equal(t, 1, subscriptions, "go-redis has connected again")
		})
	}
}

func TestMessagesOfOnePublisherStayInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 2, InMemory: true})
		s := subscribe(t, c, c.Addrs()[1], channel("news"))
		publisher := redis.NewClient(&redis.Options{Addr: c.Addrs()[0], Dialer: c.Dialer})
		defer publisher.Close()
		for i := range 1000 {
			require.NoError(t, publisher.Publish(t.Context(), "news", i).Err())
		}
		for i := range 1000 {
			require.Equal(t, strconv.Itoa(i), s.next())
		}
	})
}

// The nodes of the other shard reject SPUBLISH and SSUBSCRIBE with MOVED.
func TestShardMessagesStayInTheShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 2, Replicas: 1, InMemory: true})
		name := hashtag.ForSlot(5)
		master, replica := subscribe(t, c, c.Addrs()[0], shardChannel(name)), subscribe(t, c, c.Addrs()[2], shardChannel(name))
		for _, addr := range []string{c.Addrs()[0], c.Addrs()[2]} {
			receivers, err := c.Do(t.Context(), addr, "SPUBLISH", name, "from "+addr)
			require.NoError(t, err)
			require.EqualValues(t, 1, receivers)
			require.Equal(t, "from "+addr, master.next())
			require.Equal(t, "from "+addr, replica.next())
		}
		_, err := c.Do(t.Context(), c.Addrs()[1], "SPUBLISH", name, "m")
		require.EqualError(t, err, "MOVED 5 "+c.Addrs()[0])
		_, err = c.Do(t.Context(), c.Addrs()[3], "SSUBSCRIBE", name)
		require.EqualError(t, err, "MOVED 5 "+c.Addrs()[0])
	})
}

func TestMigrationEndsShardSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 2, Replicas: 1, InMemory: true})
		moved, kept := hashtag.ForSlot(5), hashtag.ForSlot(6)
		var ended []*subscriber
		for _, addr := range []string{c.Addrs()[0], c.Addrs()[2]} {
			ended = append(ended, subscribe(t, c, addr, shardChannel(moved)))
		}
		other := subscribe(t, c, c.Addrs()[0], shardChannel(kept))
		require.NoError(t, c.Migrate(t.Context(), 5, c.Addrs()[1]))
		for _, s := range ended {
			require.Equal(t, "sunsubscribe", s.next())
		}
		require.Empty(t, other.next())
	})
}

// A failover ends the shard subscriptions on the old master and on the other replicas. Only the promoted replica keeps
// its subscriptions. Redis 7.0 does the same.
func TestFailoverEndsShardSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 1, Replicas: 2, InMemory: true})
		name := hashtag.ForSlot(5)
		var all []*subscriber
		for _, addr := range c.Addrs() {
			all = append(all, subscribe(t, c, addr, shardChannel(name)))
		}
		require.NoError(t, c.Promote(t.Context(), c.Addrs()[1]))
		require.Equal(t, "sunsubscribe", all[0].next())
		require.Empty(t, all[1].next())
		require.Equal(t, "sunsubscribe", all[2].next())
		_, err := c.Do(t.Context(), c.Addrs()[1], "SPUBLISH", name, "m")
		require.NoError(t, err)
		require.Equal(t, "m", all[1].next())
	})
}

func TestMessagesAreLostWhileNodesCannotReachEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 2, InMemory: true})
		a, b := c.Addrs()[0], c.Addrs()[1]
		s := subscribe(t, c, b, channel("news"))
		for _, outage := range []struct{ begin, end func() error }{
			{func() error { return c.Cut(a, b) }, func() error { return c.Heal(a, b) }},
			{func() error { return c.Pause(b) }, func() error { return c.Resume(b) }},
		} {
			require.NoError(t, outage.begin())
			_, err := c.Do(t.Context(), a, "PUBLISH", "news", "lost")
			require.NoError(t, err)
			synctest.Wait()
			require.NoError(t, outage.end())
			_, err = c.Do(t.Context(), a, "PUBLISH", "news", "received")
			require.NoError(t, err)
			require.Equal(t, "received", s.next())
		}
		require.NoError(t, c.Kill(b))
		_, err := c.Do(t.Context(), a, "PUBLISH", "news", "lost")
		require.NoError(t, err)
	})
}
