package routing

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"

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
func (cl *cluster) newPubSub() *pubsub.Hub {
	limits := cl.opts.poolOptions("")
	// A new dialer looks for its node anew, which may take longer than a dial may. So after a timeout, one attempt uses the
	// dialer of the node's commands.
	var timedOut sync.Map
	return pubsub.New(pubsub.Options{
		Connect: func(ctx context.Context, addr string) (net.Conn, string, error) {
			opts := cl.checkedPoolOptions(addr)
			_, late := timedOut.LoadAndDelete(addr)
			for _, n := range cl.nodes.All() {
				if late && n.Addr == addr {
					opts.Dial = n.Dial
				}
			}
			if cl.atEndpoint() {
				opts.Handshake.Identity = new(node.Identity)
			}
			nc, user, err := node.OpenStream(ctx, opts)
			if err == nil {
				cl.subscribedAt.Store(opts.Handshake.Identity)
			} else if !late && errors.Is(err, context.DeadlineExceeded) {
				timedOut.Store(addr, nil)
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
			if last := cl.loadError.Load(); last != nil {
				return *last, isPermanent(*last)
			}
			return nil, false
		},
		Unavailable:  func(addr string) bool { return !cl.nodes.IsUp(addr) },
		Refresh:      cl.topology.RefreshSoon,
		Check:        cl.topology.Check,
		Moved:        func(slot uint16, addr string, from *slotmap.Map) { cl.topology.Moved(slot, addr, from) },
		Go:           cl.life.spawn,
		DialTimeout:  cmp.Or(limits.DialTimeout, defaultDialTimeout),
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
