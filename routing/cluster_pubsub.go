package routing

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/pubsub"
	"github.com/slotmesh/slotmesh/slotmap"
)

// PubSubStats contains the counters of the subscriptions. Several subscribers of the same channel share one
// subscription.
type PubSubStats struct {
	Subscriptions int // number of subscribed channels, patterns and shard channels
	Interrupted   int // number of subscriptions that do not receive messages at the moment
	Conns         int // number of open connections for subscriptions

	// Resubscribed counts how often a subscription was renewed after an interruption. After each renewal, the
	// subscribers receive the confirmation of their subscription again. This is their signal that messages may have
	// been lost.
	Resubscribed int64
	// Dropped is the number of messages that were dropped because a subscriber read too slowly.
	Dropped int64
}

// newPubSub returns the Hub that manages all subscriptions of the router.
func (r *Router) newPubSub() *pubsub.Hub {
	limits := r.opts.poolOptions("")
	return pubsub.New(pubsub.Options{
		Connect: func(ctx context.Context, addr string) (net.Conn, string, error) {
			opts := r.checkedPoolOptions(addr)
			if r.atEndpoint() {
				opts.Handshake.Identity = new(node.Identity)
			}
			nc, user, err := node.OpenStream(ctx, opts)
			if err == nil {
				r.subscribedAt.Store(opts.Handshake.Identity)
			}
			return nc, user, err
		},
		Refused: func(err error) string {
			if refusal, ok := errors.AsType[*node.HandshakeError](err); ok && !isTemporary(parseReply(refusal.Answer).fault) {
				return refusal.Answer
			}
			return ""
		},
		Parse: parsePubSubError,
		LoadError: func() (error, bool) {
			if last := r.loadError.Load(); last != nil {
				return *last, isPermanent(*last)
			}
			return nil, false
		},
		Refresh: r.topology.RefreshSoon,
		Check:   r.topology.Check,
		Moved:   func(slot uint16, addr string, from *slotmap.Map) { r.topology.Moved(slot, addr, from) },
		Go: func(f func(context.Context)) bool {
			if !r.own() {
				return false
			}
			go func() {
				defer r.spawned.Done()
				f(r.ctx)
			}()
			return true
		},
		ReadTimeout:  limits.ReadTimeout,
		WriteTimeout: limits.WriteTimeout,
		ReplyLimits:  limits.ReplyLimits,
	})
}

// parsePubSubError parses an error reply to a command such as SSUBSCRIBE. The reply came from the node at addr.
func parsePubSubError(text, addr string) pubsub.Reply {
	r := parseReply(text)
	if r.fault == FaultMoved {
		return pubsub.Reply{Moved: true, Slot: r.slot, Addr: r.target(addr)}
	}
	return pubsub.Reply{Temporary: isTemporary(r.fault), Denied: errtext.LacksPermission(text)}
}

// isTemporary reports whether the same command may succeed later, without any change of the configuration.
func isTemporary(f Fault) bool { return rules[f].retry && !rules[f].once }

func (r *Router) pubSubStats() PubSubStats { return PubSubStats(r.pubsub.Stats()) }

func isPublish(cmd redis.Cmder) bool { return cmd != nil && cmd.Name() == "publish" }

// command returns the command of a request. It returns nil for the first attempt of a batch.
func (to *route) command() redis.Cmder {
	if to.op != nil {
		return to.op.Cmd
	}
	return to.cmd
}

// publishesAt returns the position of the master that should run a request without keys, if the request publishes a
// message. The position may exceed the number of masters.
//
// Messages keep their order only if they pass the same node. So each channel uses the master of its slot. The channel
// is still no key: any master can publish, so a retry goes to the next one, and a transaction may mix slots.
func (to *route) publishesAt(slots *slotmap.Map) (at uint64, ok bool) {
	cmd, retries := to.command(), 0
	if op := to.op; op != nil {
		if i := slices.IndexFunc(op.Tx, isPublish); i >= 0 {
			cmd = op.Tx[i]
		}
		if op.retry != nil {
			retries = op.retry.retries
		}
	}
	if !isPublish(cmd) || len(cmd.Args()) < 2 {
		return 0, false
	}
	slot, err := command.KeySlot(cmd.Args()[1])
	return uint64(max(0, slots.Index(slot)) + retries), err == nil
}
