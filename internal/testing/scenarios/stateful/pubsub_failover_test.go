//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// electing is a cluster that fails over by itself. On embedded nodes it has the servers' default node timeout of 15 s.
var electing = harness.Config{Replicas: 1, Elect: true}

// An inbox counts what a redis.PubSub delivers.
type inbox struct {
	mu            sync.Mutex
	payloads      map[string]int
	confirmations int
	errors        []error
}

// listen reads the messages of ps through PubSub.Channel until the test ends.
func listen(c *harness.Cluster, ps *redis.PubSub) *inbox {
	return fill(c, ps, func(in *inbox) {
		for m := range ps.Channel() {
			in.add(m, nil)
		}
	})
}

// listenToAll is like listen, but uses PubSub.Receive, which also returns confirmations and errors.
func listenToAll(c *harness.Cluster, ps *redis.PubSub) *inbox {
	return fill(c, ps, func(in *inbox) {
		for {
			event, err := ps.Receive(context.Background())
			if _, replied := err.(redis.Error); err != nil && !replied {
				return
			}
			in.add(event, err)
		}
	})
}

func fill(c *harness.Cluster, ps *redis.PubSub, read func(*inbox)) *inbox {
	in := &inbox{payloads: make(map[string]int)}
	var reader sync.WaitGroup
	reader.Go(func() { read(in) })
	c.T.Cleanup(func() {
		_ = ps.Close()
		reader.Wait()
	})
	return in
}

func (in *inbox) add(event any, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	switch event := event.(type) {
	case *redis.Message:
		in.payloads[event.Payload]++
	case *redis.Subscription:
		in.confirmations++
	case nil:
		in.errors = append(in.errors, err)
	}
}

func (in *inbox) count(payload string) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.payloads[payload]
}

// signals returns the number of confirmations, and the errors.
func (in *inbox) signals() (confirmations int, errors []error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.confirmations, in.errors
}

// channelsAt returns n channels whose slots the given master serves.
func channelsAt(c *harness.Cluster, master string, n int) (channels []string) {
	for i := 0; len(channels) < n; i++ {
		if name := fmt.Sprint("room:", i); c.Client.SlotMap().Master(hashtag.Slot(name)) == master {
			channels = append(channels, name)
		}
	}
	return channels
}

// requirePrompt publishes a message at a node, and checks that it arrives without any wait. It needs virtual time.
func requirePrompt(c *harness.Cluster, in *inbox, addr, command, channel string) {
	c.T.Helper()
	payload := time.Now().String()
	c.MustDo(addr, command, channel, payload)
	time.Sleep(time.Millisecond)
	require.Equal(c.T, 1, in.count(payload), "the message to %s", channel)
}

// channelCounts are the numbers of channels to test with.
var channelCounts = []int{1, 20_000}

func TestHeavy_ShardChannelsFollowAFailover(t *testing.T) {
	eachReader(t, shardChannelsFollowAFailover)
}

func shardChannelsFollowAFailover(t *testing.T, r reader) {
	type change struct {
		begin  func(c *harness.Cluster, master string) error
		errors int
	}
	changes := map[string]change{
		"killed": {(*harness.Cluster).Kill, 1},
		"paused": {(*harness.Cluster).Pause, 1},
		"planned": {func(c *harness.Cluster, master string) error {
			_, err := c.Do(c.Context(), c.Faults.Replicas(master)[0], "cluster", "failover")
			return err
		}, 0},
	}
	for name, change := range changes {
		for _, n := range channelCounts {
			t.Run(fmt.Sprint(name, "/", n), func(t *testing.T) {
				electing.Embedded(t, func(c *harness.Cluster) {
					ctx, old, other := c.Context(), c.Masters()[0], c.Masters()[1]
					channels, healthy := channelsAt(c, old, n), harness.KeyOn(1, "healthy")
					in := r.listen(c, shardChannel(append(channels, healthy)...))
					all := r.listenToAll(c, shardChannel(channels...))

					require.NoError(t, change.begin(c, old))
					for c.Client.SlotMap().Master(hashtag.Slot(channels[0])) == old {
						require.NoError(t, ctx.Err(), "the client learns of the new master")
						requirePrompt(c, in, other, "spublish", healthy)
						time.Sleep(50 * time.Millisecond)
					}
					time.Sleep(900 * time.Millisecond)

					confirmations, errs := all.signals()
					require.GreaterOrEqual(t, confirmations, 2*n, "at the start, and after the failover")
					require.Zero(t, c.Client.Stats().PubSub.Interrupted)
					require.Len(t, errs, change.errors)
					requirePrompt(c, in, other, "spublish", healthy)
					_, err := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
						for _, channel := range channels {
							p.SPublish(ctx, channel, "after")
						}
						return nil
					})
					require.NoError(t, err)
					c.Eventually("all channels work", func() bool { return in.count("after") == n })
				})
			})
		}
	}
}

func TestHeavy_ClassicChannelsDoNotWaitForAFailover(t *testing.T) {
	eachReader(t, classicChannelsDoNotWaitForAFailover)
}

func classicChannelsDoNotWaitForAFailover(t *testing.T, r reader) {
	for _, outage := range harness.Outages[:2] {
		for _, n := range channelCounts {
			t.Run(fmt.Sprint(outage.Name, "/", n), func(t *testing.T) {
				electing.Embedded(t, func(c *harness.Cluster) {
					channels := channelsAt(c, c.Masters()[0], n)
					in := r.listen(c, classicChannel(channels...))
					home := subscriberNodes(c)[0]
					require.NoError(t, outage.Begin(c, home))
					time.Sleep(noticed)
					for range 30 {
						requirePrompt(c, in, otherMaster(c, home), "publish", channels[n-1])
						time.Sleep(time.Second)
					}
					require.EqualValues(t, n, c.Client.Stats().PubSub.Resubscribed)
					require.Equal(t, 1, c.Client.Stats().PubSub.Conns, "the connection to the replaced master is closed")
				})
			})
		}
	}
}

func otherMaster(c *harness.Cluster, than string) string {
	if masters := c.Masters(); masters[0] == than {
		return masters[1]
	}
	return c.Masters()[0]
}

func TestRefusedChannelsCauseOneErrorAndDelayNoMessage(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, node := c.Context(), c.Masters()[0]
		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "reader", "on", ">secret", "+@all", "allkeys", "&allowed")
		}
		client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = "reader", "secret" })
		channels := append(channelsAt(c, node, 600), "allowed")
		ps := client.Subscribe(ctx, channels...)
		in, all := listen(c, client.Subscribe(ctx, channels...)), listenToAll(c, ps)
		requirePrompt(c, in, node, "publish", "allowed")
		time.Sleep(time.Second)
		confirmations, errs := all.signals()
		require.Equal(t, 1, confirmations)
		require.Len(t, errs, 1)
		require.True(t, redis.IsPermissionError(errs[0]))

		require.NoError(t, ps.Subscribe(ctx, "another"))
		time.Sleep(time.Millisecond)
		_, errs = all.signals()
		require.Len(t, errs, 2, "a new call has its own result")
		require.ErrorContains(t, errs[1], `"another"`)
	})
}

// The old connections keep working in these changes, and the client sends no commands that could get MOVED.
func TestListenerNoticesAQuietChangeInTwoSeconds(t *testing.T) {
	eachReader(t, listenerNoticesAQuietChangeInTwoSeconds)
}

func listenerNoticesAQuietChangeInTwoSeconds(t *testing.T, r reader) {
	t.Run("removed node", func(t *testing.T) {
		electing.Embedded(t, func(c *harness.Cluster) {
			in := r.listen(c, classicChannel("news"))
			home := subscriberNodes(c)[0]
			other := otherMaster(c, home)
			time.Sleep(10 * time.Second)
			removeMaster(c, home)
			time.Sleep(2 * time.Second)
			requirePrompt(c, in, other, "publish", "news")
		})
	})
	t.Run("replica that was reset, but not forgotten", func(t *testing.T) {
		electing.Embedded(t, func(c *harness.Cluster) {
			in := r.listen(c, classicChannel("news"))
			home := subscriberNodes(c)[0]
			other := otherMaster(c, home)
			require.NoError(t, c.Promote(c.Context(), c.Faults.Replicas(home)[0]))
			time.Sleep(10 * time.Second)
			require.Equal(t, []string{home}, subscriberNodes(c), "a move could lose messages")
			c.MustDo(home, "cluster", "reset", "soft")
			time.Sleep(15 * time.Second) // the masters notice it at their next PING
			requirePrompt(c, in, other, "publish", "news")
		})
	})
	t.Run("without permission for CLUSTER INFO", func(t *testing.T) {
		electing.Embedded(t, func(c *harness.Cluster) {
			for _, addr := range c.Addrs() {
				c.MustDo(addr, "acl", "setuser", "reader", "on", ">secret", "+@all", "-cluster|info", "allchannels")
			}
			c.Client = c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = "reader", "secret" })
			refused := c.CountRequests(clustertest.Selector{Command: "cluster info"})
			in := r.listen(c, classicChannel("news"))
			home := subscriberNodes(c)[0]
			other := otherMaster(c, home)
			time.Sleep(10 * time.Second)
			require.Equal(t, 1, refused.Hits())
			removeMaster(c, home)
			time.Sleep(2 * time.Second)
			requirePrompt(c, in, other, "publish", "news")
		})
	})
	t.Run("new master", func(t *testing.T) {
		electing.Embedded(t, func(c *harness.Cluster) {
			replica := c.Faults.Replicas(c.Masters()[0])[0]
			c.MustDo(replica, "config", "set", "notify-keyspace-events", "E$")
			in := r.listen(c, topics{patterns: []string{"__keyevent@*__:set"}})
			time.Sleep(10 * time.Second)
			require.NoError(t, c.Promote(c.Context(), replica))
			time.Sleep(2 * time.Second)
			key := harness.KeyOn(0, "k")
			c.MustDo(replica, "set", key, 1)
			c.Eventually("the notification", func() bool { return in.count(key) == 1 })
		})
	})
}

// removeMaster replaces a master by its replica, and takes it out of the cluster. The node keeps running.
func removeMaster(c *harness.Cluster, master string) {
	require.NoError(c.T, c.Promote(c.Context(), c.Faults.Replicas(master)[0]))
	id := c.MustDo(master, "cluster", "myid")
	for _, addr := range c.Addrs() {
		if addr != master {
			c.MustDo(addr, "cluster", "forget", id)
		}
	}
	c.MustDo(master, "cluster", "reset", "soft")
}
