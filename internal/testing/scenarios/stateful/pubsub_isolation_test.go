//go:build integration

package stateful_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// ownConnections is how many PubSubs of a client share no connection.
const ownConnections = 16

func TestBurstOnOneChannelCostsNoMessageOfAnother(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, orders, feed := c.Context(), harness.KeyOn(0, "orders"), harness.KeyOn(0, "feed")
		quiet := listenToAll(c, c.Client.Subscribe(ctx, orders))
		for range 2 * ownConnections {
			listenToAll(c, c.Client.Subscribe(ctx, feed))
		}
		home := subscriberNodes(c)[0]
		c.MustDo(home, "config", "set", "client-output-buffer-limit", "pubsub 16kb 0 0")
		for n := range 10 {
			c.MustDo(home, "publish", feed, strings.Repeat("x", 64<<10))
			c.MustDo(home, "publish", orders, n)
		}
		time.Sleep(5 * time.Second)

		require.Positive(t, c.Client.Stats().PubSub.Resubscribed, "the server has cut off the readers of the burst")
		for n := range 10 {
			require.Equal(t, 1, quiet.count(strconv.Itoa(n)), "message %d", n)
		}
		confirmations, _ := quiet.signals()
		require.Equal(t, 1, confirmations)
	})
}

func TestPubSubsBeyondTheFirstShareAConnection(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, channel, other := c.Context(), harness.KeyOn(0, "room"), c.Connect()
		var all []*redis.PubSub
		subscribe := func(n int) {
			for range n {
				all = append(all, c.Client.SSubscribe(ctx, channel))
			}
		}
		subscribe(3)
		require.EqualValues(t, 3, other.SPublish(ctx, channel, "x").Val())
		subscribe(500)
		require.Equal(t, ownConnections+1, c.Client.Stats().PubSub.Conns)
		require.EqualValues(t, len(all), c.Client.SPublish(ctx, channel, "x").Val())

		require.NoError(t, all[0].Close())
		subscribe(1)
		require.EqualValues(t, ownConnections+1, other.SPublish(ctx, channel, "x").Val(), "the next PubSub gets the free place")
	})
}

func TestShortLivedPubSubsReuseAConnection(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		master, channel := c.Masters()[0], harness.KeyOn(0, "reply")
		before := c.Network.Dials(master)
		for range 100 {
			ps := c.Client.SSubscribe(c.Context(), channel)
			awaitSubscriptions(c, ps, 1)
			require.NoError(t, ps.Close())
		}
		require.LessOrEqual(t, c.Network.Dials(master)-before, 3)
	})
}

func TestPubSubsThatTakeTurnsAtTheMastersKeepTheirConnections(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.OpenConnections(c.Client)
		before := c.Network.Dials(c.Masters()[0])
		for i := range 100 {
			ps := c.Client.SSubscribe(c.Context(), harness.KeyOn(i%3, "reply"))
			awaitSubscriptions(c, ps, 1)
			require.NoError(t, ps.Close())
			time.Sleep(200 * time.Millisecond)
		}
		require.Equal(t, 1, c.Network.Dials(c.Masters()[0])-before)
		time.Sleep(time.Second)
		require.Zero(t, c.Client.Stats().PubSub.Conns)
	})
}

func TestPubSubSubscribesWhereItsFirstChannelIsPublished(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for i := range 9 {
			first, second := harness.KeyOn(i%3, fmt.Sprint("first", i)), harness.KeyOn((i+1)%3, fmt.Sprint("second", i))
			ps := c.Client.Subscribe(ctx, first, second)
			require.EqualValues(t, 1, c.Client.Publish(ctx, first, "x").Val(), "PUBLISH counts the subscribers at its own node")
			require.EqualValues(t, 1, c.MustDo(c.Masters()[i%3], "publish", second, "x"), "one connection has all channels")
			if i%2 == 0 {
				require.NoError(t, ps.Close())
			}
		}
	})
}

func TestOnlyTheFirstPubSubWaitsForTheHungMasterOfItsChannel(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client, channel := c.Connect(), harness.KeyOn(0, "news")
		require.NoError(t, client.Ready(c.Context()))
		defer c.PauseNodes(c.Masters()[0])()
		for i := range 5 {
			began := time.Now()
			awaitSubscriptions(c, client.Subscribe(c.Context(), channel), 1)
			if i == 0 {
				require.LessOrEqual(t, time.Since(began), 2*time.Second)
			} else {
				require.Zero(t, time.Since(began))
			}
		}
	})
}

func TestManyPubSubsAskHardlyMoreThanOne(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) { o.RefreshInterval = -1 })
		for i := range ownConnections + 1 {
			listen(c, client.Subscribe(c.Context(), harness.KeyOn(0, fmt.Sprint("room:", i))))
			time.Sleep(130 * time.Millisecond)
		}
		count := func(command string) *clustertest.ActiveFault {
			return c.CountRequests(clustertest.Selector{Command: command})
		}
		pings, checks, loads := count("ping"), count("cluster info"), count("cluster slots")
		time.Sleep(30 * time.Second)
		t.Log(pings.Hits(), "pings and", checks.Hits(), "checks in 30 s")
		require.InDelta(t, 30, checks.Hits(), 1)
		require.GreaterOrEqual(t, pings.Hits(), 9*ownConnections, "each connection can be dead on its own")
		require.LessOrEqual(t, pings.Hits(), 30+10*ownConnections, "one each second, and one in 3 s on each other connection")
		require.Zero(t, loads.Hits())
	})
}

func TestAllPubSubsLeaveAHungNodeAlthoughOnlyOnePings(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var all []*inbox
		for range ownConnections + 1 {
			all = append(all, listen(c, c.Client.Subscribe(c.Context(), "news")))
			time.Sleep(130 * time.Millisecond)
		}
		home := subscriberNodes(c)[0]
		defer c.PauseNodes(home)()
		time.Sleep(2300 * time.Millisecond)
		for _, in := range all {
			requirePrompt(c, in, otherMaster(c, home), "publish", "news")
		}
	})
}

func TestReaderOfAFullGoChannelLearnsOfEachDrop(t *testing.T) {
	direct := func(c *harness.Cluster) redis.UniversalClient { return c.Client }
	bridged := func(c *harness.Cluster) redis.UniversalClient {
		client := redis.NewClient(c.Client.RedisOptions())
		c.T.Cleanup(func() { _ = client.Close() })
		return client
	}
	small := redis.WithChannelSize(1)
	for name, test := range map[string]struct {
		client  func(*harness.Cluster) redis.UniversalClient
		options []redis.ChannelOption
		stall   time.Duration
		dropped int
	}{
		"short stall":   {direct, nil, 59 * time.Second, 0},
		"long stall":    {direct, nil, 5 * time.Minute, 1},
		"bridge":        {bridged, []redis.ChannelOption{small}, 61 * time.Second, 1},
		"short timeout": {direct, []redis.ChannelOption{small, redis.WithChannelSendTimeout(time.Second)}, 2500 * time.Millisecond, 1},
		"long timeout":  {direct, []redis.ChannelOption{redis.WithChannelSendTimeout(time.Hour)}, 5 * time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				const sent = 150
				ps := test.client(c).PSubscribe(c.Context(), "orders:*")
				defer ps.Close()
				events := ps.ChannelWithSubscriptions(test.options...)
				<-events
				for n := range sent {
					require.NoError(t, c.Client.Publish(c.Context(), "orders:eu", n).Err())
				}
				time.Sleep(test.stall)

				notices := 0
				for next := range sent {
					switch event := (<-events).(type) {
					case *redis.Subscription: // it stands in the place of the message
						require.Equal(t, redis.Subscription{Kind: "psubscribe", Channel: "orders:*", Count: 1}, *event)
						notices++
					case *redis.Message:
						require.Equal(t, strconv.Itoa(next), event.Payload)
					}
				}
				require.Equal(t, test.dropped, notices)
				require.EqualValues(t, test.dropped, c.Client.Stats().PubSub.Dropped)
			})
		})
	}
}

func TestCallerOfReceiveMayPauseWithoutANotice(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ps := c.Client.Subscribe(c.Context(), "news")
		awaitSubscriptions(c, ps, 1)
		require.NoError(t, c.Client.Publish(c.Context(), "news", "x").Err())
		time.Sleep(2 * time.Minute)
		event, err := ps.Receive(t.Context())
		require.NoError(t, err)
		require.IsType(t, &redis.Message{}, event)
	})
}
