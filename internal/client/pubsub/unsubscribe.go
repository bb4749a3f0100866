package pubsub

import (
	"slices"
	"time"
)

// linger is how long a subscription is kept for a redis.PubSub that reconnects.
const linger = 100 * time.Millisecond

// A departure is an unsubscribe command of a Subscriber. Its confirmations wait until the nodes have ended the
// subscriptions that nobody else uses. So whoever has read a confirmation is no longer counted by SPUBLISH.
type departure struct {
	subscriber *Subscriber
	kind       Kind
	topics     []Topic
	counted    []bool // for each topic, whether Subscriber.confirmed counts it
	awaited    int    // number of nodes whose reply is missing
}

// unsubscribe removes topics of one kind from the subscriptions of s, and confirms this to s.
func (c *core) unsubscribe(s *Subscriber, kind Kind, topics []Topic, now time.Time) {
	d := &departure{subscriber: s, kind: kind, topics: topics, counted: make([]bool, len(topics))}
	nodes := make(map[*node]struct{})
	for i, t := range topics {
		s.departing[t]++
		confirmed, subscribed := s.topics[t]
		d.counted[i] = confirmed
		if sub := c.topics[t]; subscribed && c.remove(sub, s) {
			for _, p := range sub.placements {
				if p.node != nil && !p.node.suspect {
					nodes[p.node] = struct{}{}
				}
			}
			c.end(sub)
		}
	}
	c.placeTopics(now)
	for n := range nodes {
		last := &n.requests[len(n.requests)-1]
		last.departures = append(last.departures, d)
	}
	d.awaited = len(nodes)
	s.departures = append(s.departures, d)
	s.confirmDepartures(false)
}

// leave removes all subscriptions of a Subscriber that was closed.
//
// A redis.PubSub reconnects when the context of Receive reaches its deadline: it closes its Subscriber, and subscribes
// again at once with a new one. If it may do that, the subscriptions stay on their nodes for a moment.
func (c *core) leave(s *Subscriber, mayReturn bool, now time.Time) {
	for t := range s.topics {
		switch sub := c.topics[t]; {
		case !c.remove(sub, s):
		case mayReturn:
			sub.unusedAt = now
			c.unused[sub] = struct{}{}
			c.callAt(now.Add(linger))
		default:
			c.end(sub)
		}
	}
	c.placeTopics(now)
}

// remove removes s from the subscription. It reports whether s was the last Subscriber.
func (c *core) remove(sub *subscription, s *Subscriber) (last bool) {
	delete(s.topics, sub.topic)
	i := slices.Index(sub.users, s)
	sub.users = slices.Delete(sub.users, i, i+1)
	c.recount(sub)
	return len(sub.users) == 0
}

// end ends a subscription that nobody uses. The caller must then call c.placeTopics.
func (c *core) end(sub *subscription) {
	delete(c.topics, sub.topic)
	if sub.topic.anyNode() {
		c.classic--
	}
	delete(c.unused, sub)
	delete(c.interrupted, sub)
	sub.failure = failure{}
	for _, p := range sub.placements {
		c.drop(p)
	}
}

// releaseDepartures ends the wait of all departures for n, because n has failed or stalls.
func (n *node) releaseDepartures() {
	for i := range n.requests {
		n.requests[i].releaseDepartures()
	}
}

func (r *request) releaseDepartures() {
	for _, d := range r.departures {
		d.awaited--
		d.subscriber.confirmDepartures(false)
	}
	r.departures = nil
}

// confirmDepartures confirms the unsubscribe commands of s in their order. Unless `all` is set, it stops at the first
// one that still waits for a node. hub.mu must be locked.
func (s *Subscriber) confirmDepartures(all bool) {
	for len(s.departures) > 0 && (all || s.departures[0].awaited == 0) {
		d := s.departures[0]
		s.departures[0], s.departures = nil, s.departures[1:]
		word := kinds[d.kind].unsubscribe
		if len(d.topics) == 0 {
			s.reply(confirmation(word, nil, s.count(d.kind)))
		}
		for i, t := range d.topics {
			if d.counted[i] {
				s.confirmed[t.Kind]--
			}
			s.departing[t]--
			if s.departing[t] == 0 {
				delete(s.departing, t)
			}
			s.unsubscribed(t, confirmation(word, &t.Name, s.count(t.Kind)))
		}
	}
}
