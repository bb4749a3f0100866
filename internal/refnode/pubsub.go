package refnode

import (
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A subscriptionKind is one of the three kinds of subscriptions that Redis has.
type subscriptionKind int

const (
	toChannel      subscriptionKind = iota // SUBSCRIBE
	toPattern                              // PSUBSCRIBE
	toShardChannel                         // SSUBSCRIBE
	subscriptionKinds
)

// These arrays hold the first word of the message that confirms a subscribe or unsubscribe command. They are indexed
// by the kind of subscription.
var (
	subscribed   = [subscriptionKinds]string{"subscribe", "psubscribe", "ssubscribe"}
	unsubscribed = [subscriptionKinds]string{"unsubscribe", "punsubscribe", "sunsubscribe"}
)

// pubsub contains the subscriptions of all clients of a node.
type pubsub struct {
	// subscribers maps each channel or pattern to its clients, in the order in which they subscribed.
	subscribers [subscriptionKinds]map[string][]*session
	patterns    []string   // the patterns in `subscribers`, in the order in which they were added
	overflowed  []*session // clients that have exceeded the limit for unread output; closeOverflowed closes their connections
	encoded     []byte     // buffer for encoded messages, which is reused
}

func newPubsub() *pubsub {
	p := &pubsub{}
	for kind := range p.subscribers {
		p.subscribers[kind] = map[string][]*session{}
	}
	return p
}

// subscriptions lists the subscriptions of one client, oldest first.
type subscriptions [subscriptionKinds][]string

// count returns the subscription count to report in a confirmation. Channels and patterns are counted together,
// and shard channels separately.
func (s *subscriptions) count(kind subscriptionKind) int {
	if kind == toShardChannel {
		return len(s[toShardChannel])
	}
	return len(s[toChannel]) + len(s[toPattern])
}

// isSubscriber reports whether the client has at least one subscription.
func (s *session) isSubscriber() bool {
	return s.subscriptions.count(toChannel)+s.subscriptions.count(toShardChannel) > 0
}

// subscribe adds a subscription. It does nothing if the client already has it.
func (p *pubsub) subscribe(s *session, kind subscriptionKind, name string) {
	if slices.Contains(p.subscribers[kind][name], s) {
		return
	}
	if kind == toPattern && len(p.subscribers[kind][name]) == 0 {
		p.patterns = append(p.patterns, name)
	}
	p.subscribers[kind][name] = append(p.subscribers[kind][name], s)
	s.subscriptions[kind] = append(s.subscriptions[kind], name)
}

// unsubscribe removes a subscription. It does nothing if the client does not have it.
func (p *pubsub) unsubscribe(s *session, kind subscriptionKind, name string) {
	if i := slices.Index(s.subscriptions[kind], name); i >= 0 {
		s.subscriptions[kind] = slices.Delete(s.subscriptions[kind], i, i+1)
		p.removeSubscriber(s, kind, name)
	}
}

// removeSubscriber removes the client s from the subscribers of a channel or a pattern.
func (p *pubsub) removeSubscriber(s *session, kind subscriptionKind, name string) {
	left := slices.DeleteFunc(p.subscribers[kind][name], func(x *session) bool { return x == s })
	if len(left) > 0 {
		p.subscribers[kind][name] = left
		return
	}
	delete(p.subscribers[kind], name)
	if kind == toPattern {
		p.patterns = slices.DeleteFunc(p.patterns, func(x string) bool { return x == name })
	}
}

// unsubscribeAll removes all subscriptions of a client without telling the client.
func (p *pubsub) unsubscribeAll(s *session) {
	for kind := range subscriptionKinds {
		for _, name := range s.subscriptions[kind] {
			p.removeSubscriber(s, kind, name)
		}
	}
	s.subscriptions = subscriptions{}
}

// appendConfirmation appends the message that confirms the beginning or the end of a subscription. The message
// starts with the given word, such as "subscribe", and the name of the channel or pattern.
//
// The name is nil if a client without subscriptions has asked to unsubscribe from everything.
func (s *session) appendConfirmation(dst []byte, word string, kind subscriptionKind, name []byte) []byte {
	dst = s.proto.AppendPush(dst, 3)
	dst = resp.AppendBulk(dst, word)
	if name == nil {
		dst = s.proto.AppendNull(dst)
	} else {
		dst = resp.AppendBulk(dst, name)
	}
	return resp.AppendInt(dst, int64(s.subscriptions.count(kind)))
}
