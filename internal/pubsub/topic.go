package pubsub

import "strings"

// Kind says whether a subscription is for a channel, a pattern or a shard channel.
type Kind uint8

const (
	Channel Kind = iota // SUBSCRIBE
	Pattern             // PSUBSCRIBE
	Shard               // SSUBSCRIBE
)

// kinds holds the names of the subscribe and unsubscribe commands for each Kind.
var kinds = [...]struct{ subscribe, unsubscribe string }{
	Channel: {"subscribe", "unsubscribe"},
	Pattern: {"psubscribe", "punsubscribe"},
	Shard:   {"ssubscribe", "sunsubscribe"},
}

// A Topic is a channel, a pattern or a shard channel to which a client can subscribe.
type Topic struct {
	Kind Kind
	Name string
}

// String returns the topic as it appears in error texts, such as `shard channel "news"`.
func (t Topic) String() string {
	name := quote(t.Name)
	switch t.Kind {
	case Pattern:
		return "pattern " + name
	case Shard:
		return "shard channel " + name
	default:
		return "channel " + name
	}
}

// isKeyEvent reports whether the channel is for keyspace notifications. A node sends these notifications only to its
// own subscribers.
func isKeyEvent(channel string) bool {
	return strings.HasPrefix(channel, "__keyspace@") || strings.HasPrefix(channel, "__keyevent@")
}

// wantsKeyEvents reports whether the topic is for keyspace notifications, which need a subscription on every master.
//
// A pattern counts only if it begins with "__key". For example, the pattern "*" does not count, although it also
// matches the channels of keyspace notifications.
func (t Topic) wantsKeyEvents() bool {
	switch t.Kind {
	case Channel:
		return isKeyEvent(t.Name)
	case Pattern:
		literal, _, _ := strings.Cut(t.Name, "*")
		if i := strings.IndexAny(literal, `?[\`); i >= 0 {
			literal = literal[:i]
		}
		return strings.HasPrefix(literal, "__key")
	default:
		return false
	}
}
