package pubsub

import (
	"net"
	"strings"
	"time"
)

// A Subscriber is the net.Conn of one redis.PubSub. It makes the whole cluster look like a single server.
type Subscriber struct {
	*queue // provides the methods Read and SetReadDeadline

	hub       *Hub
	input     splitter       // guarded by Hub.mu
	topics    map[Topic]bool // subscriptions; the value is true once the subscription was confirmed; guarded by Hub.mu
	confirmed [3]int         // number of confirmed subscriptions of each Kind; guarded by Hub.mu
}

var _ net.Conn = (*Subscriber)(nil)

// Write runs the commands in p. One command can be split over several calls of Write.
func (s *Subscriber) Write(p []byte) (int, error) {
	now := s.hub.enter()
	defer s.hub.leave()
	if _, open := s.hub.subscribers[s]; !open {
		return 0, net.ErrClosed
	}
	err := s.input.add(p, func(f frame) {
		if words, ok := parseRequest(f); ok {
			s.run(words, now)
		} else {
			s.reply(errorFrame("ERR Protocol error"))
		}
	})
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close ends all subscriptions.
func (s *Subscriber) Close() error {
	now := s.hub.enter()
	defer s.hub.leave()
	if _, open := s.hub.subscribers[s]; !open {
		return nil
	}
	delete(s.hub.subscribers, s)
	s.queue.close()
	for t := range s.topics {
		s.hub.core.unsubscribe(s, []Topic{t}, now)
	}
	return nil
}

// The method `run` runs the command words[0] with the arguments words[1:]. Hub.mu must be locked.
func (s *Subscriber) run(words []string, now time.Time) {
	name := strings.ToLower(words[0])
	for kind, k := range kinds {
		switch name {
		case k.subscribe:
			if len(words) == 1 {
				s.reply(errorFrame("ERR wrong number of arguments for '%s' command", name))
				return
			}
			s.hub.core.subscribe(s, topicsOf(Kind(kind), words[1:]), now)
			return
		case k.unsubscribe:
			s.unsubscribe(Kind(kind), words[1:], now)
			return
		}
	}
	switch name {
	case "ping":
		s.reply(pong(strings.Join(words[1:], " ")))
	case "client":
		s.reply(errorFrame("ERR all subscriptions of the client share their connections: set the name in the options of the client"))
	default:
		s.reply(errorFrame("ERR unknown command '%s', this connection is for pub/sub", name))
	}
}

// The method `unsubscribe` ends subscriptions of one kind: those with the given names, or all if there are no names.
func (s *Subscriber) unsubscribe(kind Kind, names []string, now time.Time) {
	if len(names) == 0 {
		for t := range s.topics {
			if t.Kind == kind {
				names = append(names, t.Name)
			}
		}
	}
	word := kinds[kind].unsubscribe
	if len(names) == 0 {
		s.reply(confirmation(word, nil, s.count(kind)))
		return
	}
	for _, t := range topicsOf(kind, names) {
		s.hub.core.unsubscribe(s, []Topic{t}, now)
		s.unsubscribed(t, confirmation(word, &t.Name, s.count(kind)))
	}
}

func topicsOf(kind Kind, names []string) []Topic {
	topics := make([]Topic, len(names))
	for i, name := range names {
		topics[i] = Topic{kind, name}
	}
	return topics
}

// confirm tells the redis.PubSub that its subscription to t is now active. The caller must hold Hub.mu.
func (s *Subscriber) confirm(t Topic) {
	if !s.topics[t] {
		s.topics[t] = true
		s.confirmed[t.Kind]++
	}
	s.subscribed(t, s.count(t.Kind))
}

// count returns the subscription count to report in a confirmation. As in Redis, channels and patterns are counted
// together, and shard channels separately. Hub.mu must be locked.
func (s *Subscriber) count(kind Kind) int {
	if kind == Shard {
		return s.confirmed[Shard]
	}
	return s.confirmed[Channel] + s.confirmed[Pattern]
}

// LocalAddr returns a placeholder, which appears only in error texts.
func (s *Subscriber) LocalAddr() net.Addr { return addr{} }

// RemoteAddr returns a placeholder, which appears only in error texts.
func (s *Subscriber) RemoteAddr() net.Addr { return addr{} }

// SetDeadline sets the deadline of Read. Write never waits.
func (s *Subscriber) SetDeadline(t time.Time) error { return s.SetReadDeadline(t) }

// SetWriteDeadline does nothing, because Write never waits.
func (s *Subscriber) SetWriteDeadline(time.Time) error { return nil }

type addr struct{}

func (addr) Network() string { return "pubsub" }
func (addr) String() string  { return "cluster" }
