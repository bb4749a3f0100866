//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"iter"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A reader is one of the two ways to receive messages.
type reader string

const (
	throughPubSub   reader = "PubSub"
	throughMessages reader = "Messages"
)

func eachReader(t *testing.T, test func(*testing.T, reader)) {
	for _, r := range []reader{throughPubSub, throughMessages} {
		t.Run(string(r), func(t *testing.T) { test(t, r) })
	}
}

// topics are what one PubSub subscribes to. Each kind needs a loop of its own.
type topics struct{ shard, classic, patterns []string }

func classicChannel(names ...string) topics { return topics{classic: names} }
func shardChannel(names ...string) topics   { return topics{shard: names} }

func (r reader) keepJournal(c *harness.Cluster, of topics) *journal {
	if r == throughPubSub {
		return keepJournal(c, of.pubSub(c))
	}
	j := &journal{channels: make(map[string]*record)}
	of.loop(c, func(event any, _ error) { j.add(event) })
	return j
}

func (r reader) listen(c *harness.Cluster, to topics) *inbox {
	if r == throughPubSub {
		return listen(c, to.pubSub(c))
	}
	return r.listenToAll(c, to)
}

func (r reader) listenToAll(c *harness.Cluster, to topics) *inbox {
	if r == throughPubSub {
		return listenToAll(c, to.pubSub(c))
	}
	in := &inbox{payloads: make(map[string]int)}
	to.loop(c, in.add)
	return in
}

func (t topics) pubSub(c *harness.Cluster) *redis.PubSub {
	ps := c.Client.SSubscribe(c.Context(), t.shard...)
	if len(t.classic) > 0 {
		_ = ps.Subscribe(c.Context(), t.classic...) // Receive reports a problem
	}
	if len(t.patterns) > 0 {
		_ = ps.PSubscribe(c.Context(), t.patterns...)
	}
	return ps
}

// loop passes on what the loops get until the test ends, as PubSub.Receive would return it. The return of Messages stands for the
// first confirmations.
func (t topics) loop(c *harness.Cluster, add func(event any, err error)) {
	ctx, stop := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	c.T.Cleanup(func() {
		stop()
		loops.Wait()
	})
	begin := func(subscribe func(context.Context, ...string) iter.Seq2[slotmesh.Message, error], names []string) {
		if len(names) == 0 {
			return
		}
		messages := subscribe(ctx, names...)
		for _, name := range names {
			add(&redis.Subscription{Channel: name}, nil)
		}
		loops.Go(func() {
			for m, err := range messages {
				switch {
				case errors.Is(err, slotmesh.ErrMessagesLost):
					add(&redis.Subscription{Channel: m.Channel + m.Pattern}, nil)
				case err != nil:
					add(nil, err)
				default:
					add(&redis.Message{Channel: m.Channel, Pattern: m.Pattern, Payload: m.Payload}, nil)
				}
			}
		})
	}
	begin(c.Client.SMessages, t.shard)
	begin(c.Client.Messages, t.classic)
	begin(c.Client.PMessages, t.patterns)
}
