package slotmesh

import (
	"context"
	"math"
	"net"
	"runtime"
	"sync"
	"weak"

	"github.com/redis/go-redis/v9"
)

// Subscribe subscribes to channels, using any one node of the cluster. If that node fails or leaves, the client
// subscribes at another node. PSubscribe and SSubscribe recover in the same way.
//
// Messages may be lost if the connection breaks, or if more than Limits.PubSubBytes are unread. They may come twice
// or late after a node has stalled. To notice this, use PubSub.Receive or PubSub.ChannelWithSubscriptions: they deliver
// a new *redis.Subscription at that point. PubSub.Channel gives no such sign. Stats counts the interruptions and the
// dropped messages.
//
// If the node is up, it has the subscription when Subscribe returns. Subscribe waits for the first slot map and then for
// this, each for at most twice the time limit of a dial, or until the deadline of ctx. If the node refuses (for example, for
// lack of permission), or has not confirmed after that wait and 5 s in all, PubSub.Receive returns one error for all
// channels that fail for this cause. The client keeps trying.
//
// All subscriptions share one connection per node.
//
// Keyspace notifications, such as "__keyevent@0__:expired", are a special case. Each node publishes them only for its
// own keys, so the client subscribes to these channels at every master.
//
// You must close the returned PubSub. Client.Close also closes it.
//
// # Confirmations and errors
//
// While a call waits for its subscription, go-redis delivers no messages of this PubSub. Unsubscribe and its kin return at
// once. If no other PubSub has the channel, their confirmation comes when the node has ended the subscription, and so no
// longer counts the client as a subscriber.
//
// An error names one of its channels, and each channel gets its *redis.Subscription when it works. A later call that is
// refused gets a new error, unless one is still unread. PubSub.Channel hides errors, and sleeps for 100 ms when one follows
// another.
//
// If a master is unavailable, a reader of keyspace notifications gets a *redis.Subscription when the client has subscribed
// there again, or at its successor. A new reader first gets an error after 5 s, which names the master, and its
// *redis.Subscription once all masters are subscribed.
//
// # A node that stalls
//
// A node that is only slow still has the messages of that time, so the client keeps its connection. It sends PING after a
// second without data.
//
//   - After 1 s without a reply, it subscribes to classic channels and patterns at another node too, and delivers the
//     messages of that node.
//   - After ReadTimeout, and at least 2 s, it counts shard channels and keyspace notifications as interrupted, and tries a
//     second connection. If that works, it replaces the first.
//
// If the node replies, its subscriptions return to it, and the reader gets a *redis.Subscription. The messages of the stall
// then arrive from its beginning, also those that the other node has delivered. If the cluster replaces the node, the
// client closes the connection.
//
// # A node that leaves
//
// Every second, the client sends CLUSTER INFO to one master, and to each replica that has a subscription. It loads the slot
// map when these checks start, and when the number of nodes or the epoch changes. Servers without cluster mode are not
// checked, nor is any other map without node IDs. If such a map has one shard, all subscriptions are at its master.
func (c *Client) Subscribe(ctx context.Context, channels ...string) *redis.PubSub {
	return c.subscribers.add(c.facade.Subscribe(ctx, channels...))
}

// PSubscribe subscribes to all channels that match one of the patterns. Otherwise it is like Subscribe.
func (c *Client) PSubscribe(ctx context.Context, patterns ...string) *redis.PubSub {
	return c.subscribers.add(c.facade.PSubscribe(ctx, patterns...))
}

// SSubscribe subscribes to shard channels, which may be in different slots. Their messages come from the
// masters of the slots. If a slot moves or a master fails over, the client subscribes at the new master. In
// all other respects, SSubscribe is like Subscribe.
func (c *Client) SSubscribe(ctx context.Context, channels ...string) *redis.PubSub {
	return c.subscribers.add(c.facade.SSubscribe(ctx, channels...))
}

// dialPubSub returns the connection of a new redis.PubSub, with Limits.PubSubBytes as its read buffer.
func (c *Client) dialPubSub() (net.Conn, error) {
	nc, err := c.router.DialPubSub()
	limit := c.opts.Limits.PubSubBytes
	if err != nil {
		return nc, err
	}
	if limit < 0 {
		limit = math.MaxInt
	}
	return nc, nc.(interface{ SetReadBuffer(bytes int) error }).SetReadBuffer(limit)
}

// subscribers tracks the redis.PubSubs of a client, so that Client.Close can close them. Otherwise their goroutines
// would never end.
//
// A redis.PubSub is removed from the field `open` when the garbage collector frees it, not when the user closes it.
type subscribers struct {
	mu     sync.Mutex
	open   map[weak.Pointer[redis.PubSub]]struct{} // guarded by mu; nil after the client was closed
	closed bool                                    // guarded by mu
}

// add registers ps and returns it. If the client is already closed, add closes ps.
func (s *subscribers) add(ps *redis.PubSub) *redis.PubSub {
	p := weak.Make(ps)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = ps.Close()
		return ps
	}
	if s.open == nil {
		s.open = make(map[weak.Pointer[redis.PubSub]]struct{})
	}
	s.open[p] = struct{}{}
	runtime.AddCleanup(ps, s.remove, p)
	return ps
}

func (s *subscribers) remove(p weak.Pointer[redis.PubSub]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, p)
}

// close closes all redis.PubSubs of the client.
func (s *subscribers) close() {
	s.mu.Lock()
	open := s.open
	s.open, s.closed = nil, true
	s.mu.Unlock()
	for p := range open {
		if ps := p.Value(); ps != nil {
			_ = ps.Close()
		}
	}
}
