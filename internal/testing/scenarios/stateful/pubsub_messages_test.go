//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A cursor runs a loop one step at a time. The loop ends with the test.
type cursor struct {
	t    *testing.T
	next func() (slotmesh.Message, error, bool)
	stop func()
}

func step(c *harness.Cluster, messages iter.Seq2[slotmesh.Message, error]) cursor {
	next, stop := iter.Pull2(messages)
	c.T.Cleanup(stop)
	return cursor{c.T, next, stop}
}

func (c cursor) message() slotmesh.Message {
	c.t.Helper()
	m, err, ok := c.next()
	require.True(c.t, ok)
	require.NoError(c.t, err)
	return m
}

func (c cursor) failure() (slotmesh.Message, error) {
	c.t.Helper()
	m, err, _ := c.next()
	require.Error(c.t, err, m)
	return m, err
}

func (c cursor) requireEnd(cause error) {
	c.t.Helper()
	_, err := c.failure()
	require.ErrorIs(c.t, err, cause)
	_, _, ok := c.next()
	require.False(c.t, ok)
}

func TestLoopGetsWhatIsPublishedBeforeItBegins(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		for _, protocol := range []int{2, 3} {
			ctx, client := c.Context(), c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol })
			classic, pattern := client.Messages(ctx, "b", "a", "b"), client.PMessages(ctx, "p*")
			shard := client.SMessages(ctx, "s1", "s2", "s3", "s4")
			require.NoError(c.T, client.Publish(ctx, "b", "").Err())
			require.NoError(c.T, client.Publish(ctx, "pq", "\r\n\xff").Err())
			require.EqualValues(c.T, 1, client.SPublish(ctx, "s3", "3").Val())

			require.Equal(c.T, slotmesh.Message{Channel: "b"}, step(c, classic).message())
			require.Equal(c.T, slotmesh.Message{Channel: "pq", Pattern: "p*", Payload: "\r\n\xff"}, step(c, pattern).message())
			require.Equal(c.T, slotmesh.Message{Channel: "s3", Payload: "3"}, step(c, shard).message())
			require.NoError(c.T, client.Close())
			c.Eventually("the nodes have noticed", func() bool { return len(subscriberNodes(c)) == 0 })
		}
	})
}

func TestEachEndOfALoopUnsubscribes(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		publish := func() int64 {
			time.Sleep(time.Millisecond)
			return c.Client.SPublish(c.Context(), "a", "x").Val()
		}
		begin := func(client *slotmesh.Client) (cursor, context.CancelFunc) {
			ctx, cancel := context.WithCancel(c.Context())
			loop := step(c, client.SMessages(ctx, "a"))
			require.EqualValues(t, 2, publish()+publish())
			time.Sleep(time.Millisecond)
			loop.message()
			return loop, cancel
		}

		loop, cancel := begin(c.Client)
		loop.stop()
		require.Zero(t, publish(), "break")
		cancel()

		loop, cancel = begin(c.Client)
		cancel()
		require.Zero(t, publish(), "the context ends while the body of the loop runs")
		loop.requireEnd(context.Canceled)

		ctx, cancel := context.WithCancel(c.Context())
		c.Client.SMessages(ctx, "a")
		cancel()
		require.Zero(t, publish(), "the loop never begins")
		step(c, c.Client.SMessages(ctx, "a")).requireEnd(context.Canceled)
		step(c, c.Client.SMessages(c.Within(time.Second), "a")).requireEnd(context.DeadlineExceeded)

		client := c.Connect()
		loop, cancel = begin(client)
		defer cancel()
		loop.message()
		require.NoError(t, client.Close())
		loop.requireEnd(slotmesh.ErrClosed)
		step(c, client.SMessages(c.Context(), "a")).requireEnd(slotmesh.ErrClosed)

		_, err := step(c, c.Client.Messages(c.Context())).failure()
		require.ErrorContains(t, err, "no channel")
		time.Sleep(2 * time.Second)
		require.Zero(t, c.Client.Stats().PubSub)
	})
}

func TestSecondLoopIsToldOfThePause(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		messages := c.Client.PMessages(c.Context(), "a*")
		c.Client.Publish(c.Context(), "a1", "first")
		first := step(c, messages)
		first.message()
		first.stop()

		second := step(c, messages)
		m, err := second.failure()
		require.ErrorIs(t, err, slotmesh.ErrMessagesLost)
		require.ErrorContains(t, err, `pattern "a*"`)
		require.Equal(t, slotmesh.Message{Pattern: "a*"}, m)
		c.Client.Publish(c.Context(), "a2", "second")
		require.Equal(t, "second", second.message().Payload)
	})
}

func TestLoopIsToldOfASubscriptionThatBeganLate(t *testing.T) {
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				late, prompt := harness.KeyOn(0, "late"), harness.KeyOn(1, "prompt")
				require.NoError(t, outage.Begin(c, c.Masters()[0]))
				began := time.Now()
				step(c, c.Client.SMessages(c.Within(100*time.Millisecond), late)).requireEnd(context.DeadlineExceeded)
				require.Equal(t, 100*time.Millisecond, time.Since(began))

				loop := step(c, c.Client.SMessages(c.Context(), late, prompt))
				_, err := loop.failure()
				require.ErrorContains(t, err, "still trying")
				require.NoError(t, outage.End(c, c.Masters()[0]))
				m, err := loop.failure()
				require.ErrorIs(t, err, slotmesh.ErrMessagesLost)
				require.Equal(t, slotmesh.Message{Channel: late}, m)
				c.MustDo(c.Masters()[0], "spublish", late, "x")
				require.Equal(t, "x", loop.message().Payload)
			})
		})
	}
}

func TestLoopGoesOnAfterARefusal(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		setUser := func(rules ...any) {
			for _, addr := range c.Masters() {
				c.MustDo(addr, append([]any{"acl", "setuser", "reader"}, rules...)...)
			}
		}
		setUser("on", ">secret", "+cluster|slots", "+cluster|myid", "+ping", "+subscribe", "+unsubscribe", "&allowed")
		client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = "reader", "secret" })
		loop := step(c, client.Messages(c.Context(), "forbidden", "allowed"))
		_, err := loop.failure()
		require.True(t, redis.IsPermissionError(err), err)
		require.ErrorContains(t, err, `"forbidden"`)
		c.Client.Publish(c.Context(), "allowed", "x")
		require.Equal(t, "x", loop.message().Payload)

		setUser("allchannels")
		m, err := loop.failure()
		require.ErrorIs(t, err, slotmesh.ErrMessagesLost)
		require.Equal(t, "forbidden", m.Channel)
	})
}

func TestSlowLoopCostsNoOtherLoopAMessage(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const sent, size, kept = 30, 10_000, 9
		ctx, client := c.Context(), c.Connect(func(o *slotmesh.Options) { o.Limits.PubSubBytes = (kept + 1) * size })
		slow, quick := step(c, client.SMessages(ctx, "a")), step(c, client.SMessages(ctx, "a"))
		var got, want []string
		for n := range sent {
			want = append(want, fmt.Sprintf("%0*d", size, n))
			require.NoError(t, c.Client.SPublish(ctx, "a", want[n]).Err())
			got = append(got, quick.message().Payload)
		}
		require.Equal(t, want, got, "later messages have not overwritten them")
		require.EqualValues(t, sent-kept, client.Stats().PubSub.Dropped)
		for n := range kept {
			require.Equal(t, want[n], slow.message().Payload)
		}
		_, err := slow.failure()
		require.ErrorIs(t, err, slotmesh.ErrMessagesLost)
		require.NoError(t, c.Client.SPublish(ctx, "a", "next").Err())
		require.Equal(t, "next", slow.message().Payload)
	})
}

func TestLoopsOfTheSameChannelsShareAConnection(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, a, b := c.Context(), harness.KeyOn(0, "a"), harness.KeyOn(0, "b")
		all := make([]iter.Seq2[slotmesh.Message, error], 200)
		var subscribing sync.WaitGroup
		for i := range all {
			subscribing.Go(func() { all[i] = c.Client.SMessages(ctx, [][]string{{a, b}, {b, a}}[i%2]...) })
		}
		subscribing.Wait()
		require.Equal(t, 1, c.Client.Stats().PubSub.Conns)
		for left, messages := range slices.Backward(all) {
			require.EqualValues(t, left+1, c.Client.SPublish(ctx, a, "x").Val())
			loop := step(c, messages)
			loop.message()
			loop.stop()
		}
		for i := range 100 {
			c.Client.SMessages(ctx, harness.KeyOn(0, fmt.Sprint(i)))
		}
		require.Equal(t, ownConnections+1, c.Client.Stats().PubSub.Conns)
	})
}

func TestBurstCostsALoopOfAnotherChannelNoMessage(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, orders, feed, home := c.Context(), harness.KeyOn(0, "orders"), harness.KeyOn(0, "feed"), c.Masters()[0]
		quiet, busy := step(c, c.Client.Messages(ctx, orders)), step(c, c.Client.Messages(ctx, feed))
		c.MustDo(home, "config", "set", "client-output-buffer-limit", "pubsub 16kb 0 0")
		c.MustDo(home, "publish", feed, strings.Repeat("x", 64<<10))
		c.MustDo(home, "publish", orders, "order")
		require.Equal(t, "order", quiet.message().Payload)
		m, err, _ := busy.next()
		if err == nil { // the embedded server has written the message before it has closed the connection
			require.Equal(t, 64<<10, strings.Count(m.Payload, "x"))
			_, err = busy.failure()
		}
		require.ErrorIs(t, err, slotmesh.ErrMessagesLost)
	})
}

func TestClientClosesWhileLoopsBeginAndEnd(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect()
		for i := range 40 {
			c.Callers.Go(func() {
				for closed := false; !closed; {
					var last error
					for _, last = range client.Messages(c.Within(time.Duration(1+i%3)*time.Millisecond), fmt.Sprint(i%20)) {
					}
					closed = last == slotmesh.ErrClosed
					assert.True(t, closed || last == context.DeadlineExceeded, last)
				}
			})
		}
		time.Sleep(30 * time.Millisecond)
		require.NoError(t, client.Close())
		synctest.Wait()
		require.Zero(t, client.Stats().PubSub.Conns)
	})
}
