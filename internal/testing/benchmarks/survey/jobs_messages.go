package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh"
)

func xAdd(c *contest) {
	const maxLen = 10
	c.expectWrites(func(k int) bool {
		entries := c.site.admin.XRange(c.ctx, c.keys[k], "-", "+").Val()
		return len(entries) > 0 && entries[0].Values["text"] == c.values[k]
	})
	c.raceCommand(c.slotmesh(), command{
		func(r redis.Cmdable, k int) redis.Cmder {
			return r.XAdd(c.ctx, &redis.XAddArgs{Stream: c.keys[k], MaxLen: maxLen, Approx: true, Values: []any{"text", c.values[k]}})
		},
		func(_ int, cmd redis.Cmder) bool { return strings.Contains(cmd.(*redis.StringCmd).Val(), "-") },
		func(b rueidis.Builder, k int) rueidis.Completed {
			return b.Xadd().Key(c.keys[k]).Maxlen().Almost().Threshold(strconv.Itoa(maxLen)).Id("*").FieldValue().FieldValue("text", c.values[k]).Build()
		},
		func(_ int, r rueidis.RedisResult) bool { return strings.Contains(valueOf(r.ToString()), "-") },
	})
}

// xReadGroup gives each worker a stream with a backlog. A call reads entries with BLOCK, and acknowledges them.
func xReadGroup(c *contest) {
	const group, consumer = "workers", "worker"
	entries := c.suppliedKeys() / c.callers
	c.makeKeys(c.callers)
	c.forEachKey(func(p redis.Pipeliner, k int) {
		for range entries {
			p.XAdd(c.ctx, &redis.XAddArgs{Stream: c.keys[k], Values: []any{"text", c.values[k]}})
		}
		p.XGroupCreate(c.ctx, c.keys[k], group, "0")
	})
	c.before = func() { c.forEachKey(func(p redis.Pipeliner, k int) { p.XGroupSetID(c.ctx, c.keys[k], group, "0") }) }
	c.raceCalls(append(
		c.withSameCode(func(r redis.UniversalClient, i int) (int, error) {
			k, ids := i%c.callers, make([]string, 0, c.count)
			read := &redis.XReadGroupArgs{Group: group, Consumer: consumer, Streams: []string{c.keys[k], ">"}, Count: int64(c.count), Block: time.Second}
			for _, entry := range must1(r.XReadGroup(c.ctx, read).Result())[0].Messages {
				if text, _ := entry.Values["text"].(string); c.isValue(k, text) {
					ids = append(ids, entry.ID)
				}
			}
			acknowledged, err := r.XAck(c.ctx, c.keys[k], group, ids...).Result()
			return int(acknowledged), err
		}),
		bind("rueidis", c.rueidis(), func(r rueidis.Client, i int) (int, error) {
			k, ids := i%c.callers, make([]string, 0, c.count)
			read := r.B().Xreadgroup().Group(group, consumer).Count(int64(c.count)).Block(1000).Streams().Key(c.keys[k]).Id(">").Build()
			for _, entry := range must1(r.Do(c.ctx, read).AsXRead())[c.keys[k]] {
				if c.isValue(k, entry.FieldValues["text"]) {
					ids = append(ids, entry.ID)
				}
			}
			acknowledged, err := r.Do(c.ctx, r.B().Xack().Key(c.keys[k]).Group(group).Id(ids...).Build()).AsInt64()
			return int(acknowledged), err
		}))...)
}

// blPop gives each worker a queue with a backlog.
func blPop(c *contest) {
	backlog := c.suppliedKeys() / c.callers
	c.makeKeys(c.callers)
	c.before = func() {
		c.forEachKey(func(p redis.Pipeliner, k int) {
			p.Del(c.ctx, c.keys[k])
			p.RPush(c.ctx, c.keys[k], slices.Repeat(c.values[k:k+1], backlog))
		})
	}
	check := func(k int, popped []string) (int, error) {
		return one(len(popped) == 2 && c.isValue(k, popped[1]), nil)
	}
	c.raceCalls(append(
		c.withSameCode(func(r redis.UniversalClient, i int) (int, error) {
			k := i % c.callers
			return check(k, must1(r.BLPop(c.ctx, time.Second, c.keys[k]).Result()))
		}),
		bind("rueidis", c.rueidis(), func(r rueidis.Client, i int) (int, error) {
			k := i % c.callers
			return check(k, must1(r.Do(c.ctx, r.B().Blpop().Key(c.keys[k]).Timeout(1).Build()).AsStrSlice()))
		}))...)
}

// A channelKind is plain or sharded. Its value is the command that publishes.
type channelKind string

const (
	plain   channelKind = "publish"
	sharded channelKind = "spublish"
)

// publish has no subscriber, which would use the CPU time of this process. The servers' statistics prove the calls instead.
func publish(kind channelKind) func(*contest) {
	return func(c *contest) {
		c.makeKeys(c.usualKeys())
		c.before = func() {
			for _, master := range c.site.masters() {
				must(master.ConfigResetStat(c.ctx).Err())
			}
		}
		c.after = func(calls int) {
			published := 0
			for _, master := range c.site.masters() {
				var n int
				_, _ = fmt.Sscanf(master.InfoMap(c.ctx, "commandstats").Item("Commandstats", "cmdstat_"+string(kind)), "calls=%d", &n) // a master can have had none
				published += n
			}
			expect(published == calls, "the servers have published %d messages instead of %d", published, calls)
		}
		c.raceCommand(c.slotmesh(), command{
			func(r redis.Cmdable, k int) redis.Cmder {
				if kind == sharded {
					return r.SPublish(c.ctx, c.keys[k], c.values[k])
				}
				return r.Publish(c.ctx, c.keys[k], c.values[k])
			},
			func(_ int, cmd redis.Cmder) bool { return cmd.(*redis.IntCmd).Val() == 0 },
			func(b rueidis.Builder, k int) rueidis.Completed {
				if kind == sharded {
					return b.Spublish().Channel(c.keys[k]).Message(c.values[k]).Build()
				}
				return b.Publish().Channel(c.keys[k]).Message(c.values[k]).Build()
			},
			func(_ int, r rueidis.RedisResult) bool { return valueOf(r.AsInt64()) == 0 },
		})
	}
}

// A listener passes the messages of a channel to `got`, until ctx ends. It calls `subscribed` after the confirmation.
type listener func(ctx context.Context, channel string, subscribed func(), got func(message string)) error

// receive has one subscriber for each caller of the input, all of the same channel. A call publishes a burst, and waits until
// each subscriber has it. A script publishes, so that publishing takes no CPU time of this process.
func receive(kind channelKind, ours func(*slotmesh.Client, channelKind) listener) func(*contest) {
	return func(c *contest) {
		c.makeKeys(1)
		subscribers, burst := c.callers, c.count
		c.callers, c.count = 1, subscribers*burst
		digest := c.loadScript(`for i = 1, ARGV[2] do redis.call(ARGV[1], KEYS[1], ARGV[3]) end return 0`)
		publisher := c.goRedis()
		subscribe := func(name string, listen listener) call {
			channel := "{news}" + name // all channels are at the same master
			bursts := c.startSubscribers(subscribers, burst, channel, listen)
			return call{name, func(int) (right int, _ error) {
				must(publisher.EvalSha(c.ctx, digest, []string{channel}, string(kind), burst, c.values[0]).Err())
				for range subscribers {
					right += <-bursts
				}
				return right, nil
			}}
		}
		c.raceCalls(subscribe(ourName, ours(c.slotmesh(), kind)), subscribe("go-redis", listenWithGoRedis(c.goRedis(), kind)),
			subscribe("rueidis", listenWithRueidis(c.rueidis(), kind)))
	}
}

// startSubscribers returns when n subscribers are confirmed. After each burst, each of them sends its number of right messages.
func (c *contest) startSubscribers(n, burst int, channel string, listen listener) <-chan int {
	ctx, stop := context.WithCancel(c.ctx)
	c.atEnd(stop)
	bursts, confirmed := make(chan int, n), make(chan error, 2*n)
	for range n {
		go func() {
			var received, right int
			err := listen(ctx, channel, sync.OnceFunc(func() { confirmed <- nil }), func(message string) {
				received++
				right += tally(c.isValue(0, message))
				if received == burst {
					bursts <- right
					received, right = 0, 0
				}
			})
			confirmed <- errors.Join(errors.New("the subscription has ended"), err)
		}()
	}
	for range n {
		select {
		case err := <-confirmed:
			must(err)
		case <-time.After(lapTimeout):
			must(errors.New("a subscription is not confirmed"))
		}
	}
	return bursts
}

func listenWithLoop(client *slotmesh.Client, kind channelKind) listener {
	subscribe := client.Messages
	if kind == sharded {
		subscribe = client.SMessages
	}
	return func(ctx context.Context, channel string, subscribed func(), got func(string)) error {
		messages := subscribe(ctx, channel)
		subscribed()
		for m, err := range messages {
			if err != nil {
				return err
			}
			got(m.Payload)
		}
		return nil
	}
}

func listenWithPubSub(client *slotmesh.Client, kind channelKind) listener {
	return listenWithGoRedis(client, kind)
}

func listenWithGoRedis(r redis.UniversalClient, kind channelKind) listener {
	subscribe := r.Subscribe
	if kind == sharded {
		subscribe = r.SSubscribe
	}
	return func(ctx context.Context, channel string, subscribed func(), got func(string)) error {
		subscription := subscribe(ctx, channel)
		context.AfterFunc(ctx, func() { _ = subscription.Close() })
		if _, err := subscription.Receive(ctx); err != nil {
			return err
		}
		subscribed()
		for message := range subscription.Channel() {
			got(message.Payload)
		}
		return nil
	}
}

func listenWithRueidis(r rueidis.Client, kind channelKind) listener {
	return func(ctx context.Context, channel string, subscribed func(), got func(string)) error {
		subscribe := r.B().Subscribe().Channel(channel).Build()
		if kind == sharded {
			subscribe = r.B().Ssubscribe().Channel(channel).Build()
		}
		ctx = rueidis.WithOnSubscriptionHook(ctx, func(rueidis.PubSubSubscription) { subscribed() })
		return r.Receive(ctx, subscribe, func(m rueidis.PubSubMessage) { got(m.Message) })
	}
}

// subscribeAndLeave subscribes to new channels of one slot, waits for the confirmations, and leaves, as a short web socket does.
func subscribeAndLeave(c *contest) {
	channelsOf := func(i int) []string {
		channels, prefix := make([]string, c.count), "{user:"+strconv.Itoa(i)+"}"
		for j := range channels {
			channels[j] = prefix + strconv.Itoa(j)
		}
		return channels
	}
	c.raceCalls(append(
		c.withSameCode(func(r redis.UniversalClient, i int) (right int, _ error) {
			subscription := r.SSubscribe(c.ctx, channelsOf(i)...)
			defer subscription.Close()
			for range c.count {
				confirmation, _ := must1(subscription.Receive(c.ctx)).(*redis.Subscription)
				right += tally(confirmation != nil && confirmation.Kind == "ssubscribe")
			}
			return right, nil
		}),
		bind("rueidis", c.rueidis(), func(r rueidis.Client, i int) (right int, _ error) {
			d, release := r.Dedicate()
			defer release()
			confirmed := make(chan struct{}, c.count)
			d.SetPubSubHooks(rueidis.PubSubHooks{OnSubscription: func(s rueidis.PubSubSubscription) {
				if s.Kind == "ssubscribe" {
					confirmed <- struct{}{}
				}
			}})
			must(d.Do(c.ctx, d.B().Ssubscribe().Channel(channelsOf(i)...).Build()).Error())
			for ; right < c.count; right++ {
				<-confirmed
			}
			return right, nil
		}))...)
}
