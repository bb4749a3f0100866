package compose

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/pubsub"
)

// Publish plans a PUBLISH or SPUBLISH whose receivers share a subscription of this client. The server counts them as
// one, so the others are added to its reply: programs wait for as many answers as there were receivers. `args` are
// the arguments that are sent for cmd.
//
// Only the count of SPUBLISH, and of PUBLISH without cluster mode, is corrected, and not inside a transaction or Watch.
func (c *Commands) Publish(cmd redis.Cmder, args []any, slot int, flags dispatch.Flags) Plan {
	if len(args) < 2 {
		return Plan{}
	}
	topic := pubsub.Topic{Kind: pubsub.Shard}
	if cmd.Name() == "publish" {
		topic.Kind = pubsub.Channel
	}
	topic.Name, _ = command.ArgText(args[1])           // the router has checked the arguments
	others := int64(c.servers.PubSub.Uncounted(topic)) // count before sending, because a receiver may unsubscribe before the reply arrives
	if others == 0 {
		return Plan{}
	}
	var set func(int64)
	switch cmd := cmd.(type) {
	case *redis.IntCmd:
		set = cmd.SetVal
	case *redis.Cmd:
		set = func(n int64) { cmd.SetVal(n) }
	default:
		return Plan{}
	}
	counted := redis.NewIntCmd(context.Background(), args...)
	q := &Request{Cmd: counted, Slot: slot, Flags: flags}
	return Plan{Requests: []*Request{q}, Finish: func() error {
		if n := counted.Val(); q.Err == nil && n > 0 {
			set(n + others)
		} else if q.Err == nil {
			set(0) // the server has lost the subscription
		}
		cmd.SetErr(q.Err)
		return q.Err
	}}
}
