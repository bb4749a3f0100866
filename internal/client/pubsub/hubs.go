package pubsub

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/slotmap"
)

// maxOwnHubs is how many Subscribers have a hub, and so connections, to themselves. A server closes a connection on which too
// many messages wait, so a burst for one Subscriber costs the messages of all that share its connection.
const maxOwnHubs = 16

// ErrClosed is the error of Hubs.Dial after Close.
var ErrClosed = errors.New("pub/sub is closed")

// Hubs manage all subscriptions of a client. Soon after the last one, they have no connections and no goroutines.
// They are safe for concurrent use.
type Hubs struct {
	opts   Options
	common *common
	shared *hub // serves all Subscribers that have found no hub for themselves

	mu     sync.Mutex // guards the fields below; no hub.mu is taken while it is locked
	all    []*hub     // only grows; the first is `shared`
	idle   []*hub     // the hubs without a Subscriber, except `shared`
	closed bool
}

// New returns Hubs without subscriptions.
func New(opts Options) *Hubs {
	hs := &Hubs{opts: opts.withDefaults(), common: newCommon()}
	hs.shared = newHub(hs)
	hs.all = []*hub{hs.shared}
	return hs
}

// Dial returns the in-memory connection for a new redis.PubSub. It waits only for Options.KeepsApart. After Close it returns ErrClosed.
func (hs *Hubs) Dial() (*Subscriber, error) {
	h := hs.take(maxOwnHubs)
	if h == hs.shared && hs.opts.KeepsApart != nil && hs.opts.KeepsApart() {
		h = hs.take(math.MaxInt)
	}
	return h.dial()
}

// take returns the hub for a new Subscriber. It prefers the one that was released last, whose connections may still be open.
// A redis.PubSub that reconnects also finds its subscriptions there.
func (hs *Hubs) take(maxOwn int) *hub {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if last := len(hs.idle) - 1; last >= 0 {
		h := hs.idle[last]
		hs.idle = hs.idle[:last]
		return h
	}
	if own := len(hs.all) - 1; own >= maxOwn || hs.closed {
		return hs.shared
	}
	h := newHub(hs)
	hs.all = append(hs.all, h)
	return h
}

// release is called when a Subscriber of h has closed.
func (hs *Hubs) release(h *hub) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if h != hs.shared {
		hs.idle = append(hs.idle, h)
	}
}

func (hs *Hubs) list() []*hub {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return slices.Clip(hs.all)
}

// SetSlots must be called for each new slot map. It never waits.
func (hs *Hubs) SetSlots(slots *slotmap.Map) {
	hs.common.slots.Store(slots)
	hs.common.forgetNodes(time.Now())
	for _, h := range hs.list() {
		h.signal()
	}
}

// Reconnect replaces the connections whose Stream.Server is outdated. That value is nil while a connection opens. The
// Subscribers are told, as after any broken connection.
func (hs *Hubs) Reconnect(cause error, outdated func(server any) bool) {
	for _, h := range hs.list() {
		h.reconnect(cause, outdated)
	}
}

// RenewCredentials makes each connection fetch the credentials in the background, and log in again if they have changed.
func (hs *Hubs) RenewCredentials() {
	for _, h := range hs.list() {
		h.renewCredentials()
	}
}

// AwaitMove waits until the node at addr has confirmed all subscriptions that were not refused, or until ctx ends.
func (hs *Hubs) AwaitMove(ctx context.Context, addr string) {
	for _, h := range hs.list() {
		h.awaitMove(ctx, addr)
	}
}

// Uncounted returns how many receivers of a message to the channel or shard channel t a server does not count, because
// they share a subscription.
func (hs *Hubs) Uncounted(t Topic) int { return hs.shared.uncounted(t) }

// Stats returns the current counters.
func (hs *Hubs) Stats() Stats {
	s := Stats{Dropped: hs.common.dropped.Load()}
	for _, h := range hs.list() {
		h.addStats(&s)
	}
	return s
}

// Close closes all Subscribers and the connections to all nodes. The goroutines end later, when the client cancels the
// context that Options.Go has passed to them.
func (hs *Hubs) Close() {
	hs.mu.Lock()
	hs.closed = true
	hs.mu.Unlock()
	for _, h := range hs.list() {
		h.close()
	}
}
