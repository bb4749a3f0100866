//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestEachSubscriberReceivesEachMessageOnce(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		var all []*redis.PubSub
		for range ownConnections + 5 {
			ps := c.Client.Subscribe(ctx, "classic")
			require.NoError(t, ps.SSubscribe(ctx, "shard"))
			awaitSubscriptions(c, ps, 2)
			all = append(all, ps)
		}
		require.EqualValues(t, ownConnections+1, c.Client.PubSubShardNumSub(ctx, "shard").Val()["shard"], "the last five share a subscription")
		require.EqualValues(t, len(all), c.Client.SPublish(ctx, "shard", 1).Val())
		require.NoError(t, c.Client.SPublish(ctx, "shard", 2).Err())
		for _, ps := range all {
			require.Equal(t, "1", receive(c, ps).Payload)
			require.Equal(t, "2", receive(c, ps).Payload)
		}
		require.NoError(t, all[0].Close())
		require.NoError(t, c.Client.Publish(ctx, "classic", 3).Err())
		for _, ps := range all[1:] {
			require.Equal(t, "3", receive(c, ps).Payload)
			require.NoError(t, ps.Close())
		}
		c.Eventually("no connection is left", func() bool { return c.Client.Stats().PubSub.Conns == 0 })
	})
}

// A timeout in ReceiveTimeout must not lose a message. The risk is that go-redis reads ahead, so its buffer often ends
// in the middle of a message. After a timeout, go-redis keeps using the connection, but discards the part of the
// message that it has already parsed.
func TestReceiveTimeoutLosesNoMessage(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		const messages = 100
		ctx, padding := c.Context(), strings.Repeat("x", 5000)
		ps, witness := c.Client.SSubscribe(ctx, "a"), c.Client.SSubscribe(ctx, "a")
		defer ps.Close()
		defer witness.Close()
		awaitSubscriptions(c, ps, 1)
		awaitSubscriptions(c, witness, 1)
		for i := range messages {
			require.NoError(t, c.Client.SPublish(ctx, "a", fmt.Sprint(i, padding)).Err())
			receive(c, witness)
		}
		expired, cancel := context.WithDeadline(ctx, time.Now().Add(-time.Second))
		defer cancel()
		timeouts := 0
		for i := range messages {
			m, err := ps.ReceiveTimeout(expired, time.Minute)
			if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
				timeouts++
				m, err = ps.ReceiveTimeout(ctx, time.Minute)
			}
			require.NoError(t, err)
			require.Equal(t, &redis.Message{Channel: "a", Payload: fmt.Sprint(i, padding)}, m)
		}
		require.Greater(t, timeouts, 1, "the deadline also applies while messages are waiting")
	})
}

func TestUnsubscribeAndPing(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		ps := c.Client.Subscribe(ctx, "a", "b")
		defer ps.Close()
		awaitSubscriptions(c, ps, 2)
		require.NoError(t, ps.Ping(ctx, "hello"))
		m, err := ps.Receive(ctx)
		require.NoError(t, err)
		require.Equal(t, &redis.Pong{Payload: "hello"}, m)

		require.NoError(t, ps.Unsubscribe(ctx, "a"))
		m, err = ps.Receive(ctx)
		require.NoError(t, err)
		require.Equal(t, &redis.Subscription{Kind: "unsubscribe", Channel: "a", Count: 1}, m)
		require.Equal(t, "PubSub(b)", ps.String())
		require.NoError(t, c.Client.Publish(ctx, "a", "no").Err())
		require.NoError(t, c.Client.Publish(ctx, "b", "yes").Err())
		require.Equal(t, "yes", receive(c, ps).Payload)

		require.NoError(t, ps.Unsubscribe(ctx))
		m, err = ps.Receive(ctx)
		require.NoError(t, err)
		require.Equal(t, &redis.Subscription{Kind: "unsubscribe", Channel: "b"}, m)
	})
}

// When the context of Receive ends, redis.PubSub closes its connection and opens a new one. The subscription on the
// node must survive this: the slotmesh client must not unsubscribe or reconnect to the node.
func TestReceiveWithADeadlineKeepsTheSubscription(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ps := c.Client.Subscribe(c.Context(), "a")
		defer ps.Close()
		awaitSubscriptions(c, ps, 1)
		nodes := c.Client.Stats().PubSub
		for range 3 {
			ctx, cancel := context.WithTimeout(c.Context(), 10*time.Millisecond)
			_, err := ps.ReceiveMessage(ctx)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			cancel()
		}
		_, err := ps.ReceiveTimeout(c.Context(), harness.Timeout)
		require.NoError(t, err, "the confirmation after the last connection")
		require.Equal(t, nodes, c.Client.Stats().PubSub)
		require.NoError(t, c.Client.Publish(c.Context(), "a", "x").Err())
		require.Equal(t, "x", receive(c, ps).Payload)
	})
}

func TestSlowReaderHarmsNobodyElse(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client := c.Connect(func(o *slotmesh.Options) { o.Limits.PubSubBytes = 8 << 20 })
		slow, quick := client.SSubscribe(ctx, "a"), client.SSubscribe(ctx, "a")
		defer slow.Close()
		awaitSubscriptions(c, slow, 1)
		j := keepJournal(c, quick)
		const messages, size = 12, 1_000_000
		for n := 1; n <= messages; n++ {
			payload := fmt.Sprintf("%0*d", size, n)
			require.NoError(t, c.Client.SPublish(ctx, "a", payload).Err())
			c.Eventually("the quick reader has the message", func() bool { return j.of("a").received == n })
		}
		dropped := int(client.Stats().PubSub.Dropped)
		require.Equal(t, messages-8, dropped)
		for range messages - dropped {
			require.Len(t, receive(c, slow).Payload, size)
		}
		m, err := slow.Receive(ctx)
		require.NoError(t, err)
		require.Equal(t, &redis.Subscription{Kind: "ssubscribe", Channel: "a", Count: 1}, m, "it tells of the dropped messages")
		require.NoError(t, c.Client.SPublish(ctx, "a", "next").Err())
		require.Equal(t, "next", receive(c, slow).Payload)
	})
}

func TestHeavy_ReaderKeepsAsMuchAsTheServerWould(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, payload := c.Context(), strings.Repeat("x", 1<<20-100)
		unlimited := c.Connect(func(o *slotmesh.Options) { o.Limits.PubSubBytes = -1 })
		ps := c.Client.SSubscribe(ctx, "a")
		unlimited.SSubscribe(ctx, "a")
		for range 33 {
			require.NoError(t, c.Client.SPublish(ctx, "a", payload).Err())
			time.Sleep(time.Millisecond)
		}
		require.EqualValues(t, 1, c.Client.Stats().PubSub.Dropped)
		require.Zero(t, unlimited.Stats().PubSub.Dropped)
		for range 32 {
			require.Len(t, receive(c, ps).Payload, len(payload))
		}
	})
}

func TestCloseOfTheClientEndsAllSubscribers(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client := c.Connect()
		messages := client.Subscribe(ctx, "a").Channel()
		waiting := client.SSubscribe(ctx, "b", "c")
		awaitSubscriptions(c, waiting, 2)
		errs := make(chan error)
		go func() {
			_, err := waiting.Receive(ctx)
			errs <- err
		}()
		require.NoError(t, client.Close())
		require.Error(t, <-errs)
		for range messages {
			t.Error("no message was sent")
		}
		_, err := client.Subscribe(ctx, "a").Receive(ctx)
		require.ErrorIs(t, err, slotmesh.ErrClosed)
	})
}

func TestRefusedChannelIsNamedAndOthersGoOn(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "reader", "reset", "on", ">secret", "+@all", "allkeys", "&allowed*")
		}
		client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = "reader", "secret" })
		ps := client.Subscribe(ctx, "allowed1", "forbidden", "allowed2")
		defer ps.Close()
		confirmed, refused := 0, ""
		for range 3 {
			if _, err := ps.Receive(ctx); err != nil {
				require.True(t, redis.IsPermissionError(err), err)
				refused = err.Error()
			} else {
				confirmed++
			}
		}
		require.Equal(t, 2, confirmed)
		require.Contains(t, refused, `"forbidden"`)
		require.NoError(t, client.Publish(ctx, "allowed2", "x").Err())
		require.Equal(t, "x", receive(c, ps).Payload)

		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "reader", "allchannels")
		}
		m, err := ps.Receive(ctx)
		require.NoError(t, err)
		require.Equal(t, "forbidden", m.(*redis.Subscription).Channel, "the client has tried again")
	})
}

func TestWrongPasswordReachesTheSubscriber(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "temporary", "reset", "on", ">secret", "+@all", "allkeys", "allchannels")
		}
		client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = "temporary", "secret" })
		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "temporary", "resetpass", ">other")
		}
		ps := client.Subscribe(ctx, "a")
		defer ps.Close()
		_, err := ps.Receive(ctx)
		require.ErrorContains(t, err, "WRONGPASS")
		require.ErrorContains(t, err, `channel "a"`)
		require.NotContains(t, err.Error(), "secret")
		require.False(t, errors.Is(err, slotmesh.ErrClosed))
	})
}

func TestKeyEventsComeFromAllMasters(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for _, addr := range c.Masters() {
			c.MustDo(addr, "config", "set", "notify-keyspace-events", "KEA")
			defer c.MustDo(addr, "config", "set", "notify-keyspace-events", "")
		}
		channel := c.Client.Subscribe(ctx, "__keyevent@0__:set")
		pattern := c.Client.PSubscribe(ctx, "__key*__:*")
		defer channel.Close()
		defer pattern.Close()
		awaitSubscriptions(c, channel, 1)
		awaitSubscriptions(c, pattern, 1)
		for i := range c.Masters() {
			key := harness.KeyOn(i, "event")
			require.NoError(t, c.Client.Set(ctx, key, 1, 0).Err())
			require.Equal(t, key, receive(c, channel).Payload)
			require.Equal(t, "set", receive(c, pattern).Payload)
			require.Equal(t, key, receive(c, pattern).Payload)
		}
	})
}
