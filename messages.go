package slotmesh

import (
	"context"
	"iter"

	"github.com/slotmesh/slotmesh/internal/client/pubsub"
)

// A Message is what was published to a channel.
type Message struct {
	Channel string
	Pattern string // the pattern of PMessages that has matched, and otherwise ""
	Payload string
}

// ErrMessagesLost tells a loop over [Client.Messages] that earlier messages may be missing, and that the next ones may be late or
// repeated. The Message beside it has no payload, and names the Channel, or for PMessages the Pattern. That subscription works
// again, so this is the moment to reload the state that its messages update.
var ErrMessagesLost = pubsub.ErrMessagesLost

// Messages subscribes to channels, and returns their messages. Leaving the loop unsubscribes, and so does the end of ctx.
// If you never begin the loop, you must end ctx.
//
// If the node is up, the subscription is active when Messages returns. It waits for that and follows failures as
// [Client.Subscribe] does. Each possible loss after the return is reported, and so is the pause before a second loop over the result.
//
// An error is one of these:
//
//   - [ErrMessagesLost], after an interruption, or if more than [Limits.PubSubBytes] were unread. The loop goes on.
//   - A [github.com/redis/go-redis/v9.Error], if a node refuses the subscription, or none has accepted it for 5 s. The client keeps
//     trying, and the loop goes on.
//   - The error of ctx, [ErrClosed], or an error for a call without channels. The loop ends.
//
// Loops for the same channels share their connections. A slow loop costs no other loop a message.
//
// See https://github.com/slotmesh/slotmesh/blob/main/docs/reference/commands.md#pubsub.
func (c *Client) Messages(ctx context.Context, channels ...string) iter.Seq2[Message, error] {
	return c.messages(ctx, pubsub.Channel, channels)
}

// PMessages is like [Client.Messages], for all channels that match one of the patterns.
func (c *Client) PMessages(ctx context.Context, patterns ...string) iter.Seq2[Message, error] {
	return c.messages(ctx, pubsub.Pattern, patterns)
}

// SMessages is like [Client.Messages], for shard channels. They can be in different slots, and follow them to a new master.
func (c *Client) SMessages(ctx context.Context, channels ...string) iter.Seq2[Message, error] {
	return c.messages(ctx, pubsub.Shard, channels)
}

func (c *Client) messages(ctx context.Context, kind pubsub.Kind, names []string) iter.Seq2[Message, error] {
	all := c.servers.Messages(ctx, kind, cloneNames(names), c.unreadLimit())
	return func(yield func(Message, error) bool) {
		all(func(m pubsub.Message, err error) bool { return yield(Message(m), err) })
	}
}
