//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A journal checks the messages that a redis.PubSub receives. The messages of each channel are numbered 1, 2, 3 and so
// on. A number may be missing, repeated or late only if the client has just resubscribed.
//
// A real cluster can repeat a message: the client receives it from one node, resubscribes at a second node, and then
// receives the copy that was still on its way to the second node.
type journal struct {
	mu       sync.Mutex
	channels map[string]*record
	errors   []string
	silent   []gap // lost messages that no new subscription confirmation has warned about
	late     []gap // each message `first` has arrived after `last`, with no confirmation in between
}

// A gap is a range of message numbers in one channel.
type gap struct {
	channel     string
	first, last int
}

// A record contains what the journal knows about one channel.
type record struct {
	last          int  // highest number so far
	lastConfirmed int  // highest number since the last confirmation
	told          bool // true if a new subscription confirmation has arrived since the last message
	confirmations int
	// seen[n] is how many times the subscription had been confirmed when message n arrived.
	// A message that has not arrived has no entry.
	seen     map[int]int
	received int
	lost     int
}

// keepJournal returns a journal of all messages that ps receives until the test
// ends.
func keepJournal(c *harness.Cluster, ps *redis.PubSub) *journal {
	j := &journal{channels: make(map[string]*record)}
	events := ps.ChannelWithSubscriptions(redis.WithChannelSize(10_000))
	var reader sync.WaitGroup
	reader.Go(func() {
		for event := range events {
			j.add(event)
		}
	})
	c.T.Cleanup(func() {
		_ = ps.Close()
		reader.Wait()
	})
	return j
}

func (j *journal) add(event any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch event := event.(type) {
	case *redis.Subscription:
		r := j.record(event.Channel)
		r.told, r.lastConfirmed = true, 0
		r.confirmations++
	case *redis.Message:
		r := j.record(event.Channel)
		n, err := strconv.Atoi(event.Payload)
		if err != nil {
			j.fail("%s: unknown message %q", event.Channel, event.Payload)
			return
		}
		overtaken := n < r.lastConfirmed
		r.lastConfirmed = max(r.lastConfirmed, n)
		if confirmations, again := r.seen[n]; again {
			if confirmations == r.confirmations {
				j.fail("%s: message %d came again, and nothing was told", event.Channel, n)
			}
			return
		}
		r.seen[n] = r.confirmations
		r.received++
		switch {
		case overtaken:
			j.late = append(j.late, gap{event.Channel, n, r.lastConfirmed})
			return
		case n < r.last: // a node that has stalled sends what it has kept
			return
		case n > r.last+1 && !r.told:
			j.silent = append(j.silent, gap{event.Channel, r.last + 1, n - 1})
		}
		r.lost += n - r.last - 1
		r.last, r.told = n, false
	}
}

func (j *journal) record(channel string) *record {
	if j.channels[channel] == nil {
		j.channels[channel] = &record{seen: make(map[int]int)}
	}
	return j.channels[channel]
}

func (j *journal) fail(format string, args ...any) {
	if len(j.errors) < 20 {
		j.errors = append(j.errors, fmt.Sprintf(format, args...))
	}
}

// of returns a copy of the record of a channel.
func (j *journal) of(channel string) record {
	j.mu.Lock()
	defer j.mu.Unlock()
	return *j.record(channel)
}

// requireComplete fails the test if the journal has found a problem, such as a message that arrived out of order or
// was lost without a warning.
//
// If the publisher p got an error for a message, that message may be missing or out of order. Nobody knows whether or
// when the node published it.
func (j *journal) requireComplete(c *harness.Cluster, p *publisher) {
	c.T.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, g := range j.silent {
		for n := g.first; n <= g.last; n++ {
			if !p.hasFailed(g.channel, n) {
				j.fail("%s: message %d is missing, and nothing was told", g.channel, n)
			}
		}
	}
	for _, g := range j.late {
		if !p.hasFailed(g.channel, g.first) && !p.hasChangedMaster(g) {
			j.fail("%s: message %d came too late", g.channel, g.first)
		}
	}
	require.Empty(c.T, j.errors)
	received, lost, confirmations := 0, 0, 0
	for _, r := range j.channels {
		received += r.received
		lost += r.lost
		confirmations += r.confirmations
	}
	c.T.Logf("%d messages received, %d lost, %d confirmations", received, lost, confirmations)
}

// A publisher sends numbered messages to channels.
type publisher struct {
	masterOf func(channel string) string // if set, messages that were sent to different masters may overtake each other

	mu        sync.Mutex
	newMaster map[string][]int // for each channel, the messages that have ended at another master than their predecessor began at
	sent      map[string]int   // for each channel, the number of the last message sent
	failed    map[string]map[int]bool
}

// publish sends a message to each channel at the given interval, until ctx ends.
func (p *publisher) publish(ctx context.Context, c *harness.Cluster, every time.Duration, send send, channels ...string) {
	c.Callers.Go(func() {
		masters := make(map[string]string) // before each channel's last message
		for ctx.Err() == nil {
			for _, channel := range channels {
				n, before := p.next(channel), p.master(channel)
				if send(ctx, channel, n).Err() != nil {
					p.fail(channel, n)
				}
				if p.master(channel) != masters[channel] {
					p.noteNewMaster(channel, n)
				}
				masters[channel] = before
			}
			select {
			case <-time.After(every):
			case <-ctx.Done():
			}
		}
	})
}

func (p *publisher) next(channel string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sent == nil {
		p.sent, p.failed, p.newMaster = make(map[string]int), make(map[string]map[int]bool), make(map[string][]int)
	}
	p.sent[channel]++
	return p.sent[channel]
}

func (p *publisher) master(channel string) string {
	if p.masterOf == nil {
		return ""
	}
	return p.masterOf(channel)
}

func (p *publisher) noteNewMaster(channel string, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newMaster[channel] = append(p.newMaster[channel], n)
}

func (p *publisher) hasChangedMaster(g gap) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.newMaster[g.channel], func(n int) bool { return g.first < n && n <= g.last })
}

func (p *publisher) fail(channel string, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed[channel] == nil {
		p.failed[channel] = make(map[int]bool)
	}
	p.failed[channel][n] = true
}

func (p *publisher) hasFailed(channel string, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed[channel][n]
}

func (p *publisher) last(channel string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent[channel]
}

// send is a function that publishes one message. Examples are the client methods SPublish and Publish.
type send func(ctx context.Context, channel string, message any) *redis.IntCmd

// requireLive waits for a new message on each channel. Messages published before this call do not count.
func requireLive(c *harness.Cluster, j *journal, p *publisher, channels ...string) {
	c.T.Helper()
	from := make(map[string]int)
	for _, channel := range channels {
		from[channel] = p.last(channel)
	}
	for _, channel := range channels {
		c.Eventually("messages arrive again at "+channel, func() bool { return j.of(channel).last > from[channel] })
	}
}
