package pubsub

import "strings"

// Kind says whether a subscription is for a channel, a pattern or a shard channel.
type Kind uint8

const (
	Channel Kind = iota // SUBSCRIBE
	Pattern             // PSUBSCRIBE
	Shard               // SSUBSCRIBE
)

// kinds holds the names of the commands and of the messages for each Kind.
var kinds = [...]struct{ subscribe, unsubscribe, message string }{
	Channel: {"subscribe", "unsubscribe", "message"},
	Pattern: {"psubscribe", "punsubscribe", "pmessage"},
	Shard:   {"ssubscribe", "sunsubscribe", "smessage"},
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
// own subscribers. Those for parts of a key, such as hash fields, have several prefixes that begin with "__subkey".
func isKeyEvent(channel string) bool {
	return strings.HasPrefix(channel, "__keyspace@") || strings.HasPrefix(channel, "__keyevent@") ||
		(strings.HasPrefix(channel, "__subkey") && strings.Contains(channel, "@"))
}

// anyNode reports whether any one node of the cluster can serve the topic.
func (t Topic) anyNode() bool { return t.Kind != Shard && !t.wantsKeyEvents() }

// wantsKeyEvents reports whether the topic is for keyspace notifications, which need a subscription on every master.
//
// A pattern counts only if it begins with "__key" or "__subkey". For example, the pattern "*" does not count, although
// it also matches the channels of keyspace notifications.
func (t Topic) wantsKeyEvents() bool {
	switch t.Kind {
	case Channel:
		return isKeyEvent(t.Name)
	case Pattern:
		return strings.HasPrefix(t.Name, "__key") || strings.HasPrefix(t.Name, "__subkey")
	default:
		return false
	}
}
