package pubsub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/slotmap"
)

// maxOwnHubs is how many Subscribers or audiences have a hub, and so connections, to themselves. A server closes a connection on which too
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

	audiences map[string]*audience // by Subscriber.audience
	crashing  map[string]bool      // the addresses whose last connection had Stream.MayCrash
}

// An audience is the loops that have the same topics. They have one hub together, because a burst would hit all of them anyway.
type audience struct {
	hub   *hub
	loops int
}

// New returns Hubs without subscriptions.
func New(opts Options) *Hubs {
	hs := &Hubs{opts: opts.withDefaults(), common: newCommon(), audiences: make(map[string]*audience), crashing: make(map[string]bool)}
	hs.shared = newHub(hs)
	hs.all = []*hub{hs.shared}
	return hs
}

// Dial returns the in-memory connection for a new redis.PubSub. It never waits. After Close it returns ErrClosed.
func (hs *Hubs) Dial() (*Subscriber, error) {
	s := hs.arrive("")
	defer s.leave()
	if !s.isOpen() {
		return nil, ErrClosed
	}
	return s, nil
}

// arrive returns a new Subscriber, and has called Subscriber.enter.
func (hs *Hubs) arrive(audience string) *Subscriber {
	s := newSubscriber(audience, &hs.common.dropped)
	s.sendTo(hs.take(audience, false), nil)
	s.enter()
	return s
}

// take returns the hub for a Subscriber of the given audience. With `apart`, that is the shared one only after Close.
func (hs *Hubs) take(name string, apart bool) *hub {
	hs.mu.Lock()
	a := hs.audiences[name]
	isFull := a == nil && len(hs.idle) == 0 && len(hs.all)-1 >= maxOwnHubs
	if hs.closed || (isFull && !apart && len(hs.crashing) == 0) {
		hs.mu.Unlock()
		return hs.shared
	}
	if a == nil {
		a = &audience{hub: hs.takeIdle()}
		if name != "" {
			hs.audiences[name] = a
		}
	}
	a.loops++
	hs.mu.Unlock()
	if isFull {
		hs.opts.KeptApart()
	}
	return a.hub
}

// takeIdle returns a hub without Subscribers. It prefers the one that was released last, whose connections may still be open.
// A redis.PubSub that reconnects also finds its subscriptions there. The caller must hold hs.mu.
func (hs *Hubs) takeIdle() *hub {
	if last := len(hs.idle) - 1; last >= 0 {
		h := hs.idle[last]
		hs.idle = hs.idle[:last]
		return h
	}
	h := newHub(hs)
	hs.all = append(hs.all, h)
	return h
}

// release is called when a Subscriber of h has closed.
func (hs *Hubs) release(h *hub, name string) {
	if h == hs.shared {
		return
	}
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if a := hs.audiences[name]; a != nil && a.loops > 1 {
		a.loops--
		return
	}
	delete(hs.audiences, name)
	hs.idle = append(hs.idle, h)
}

// noteServer records what a new connection has found at addr.
func (hs *Hubs) noteServer(addr string, mayCrash bool) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if mayCrash {
		hs.crashing[addr] = true
	} else {
		delete(hs.crashing, addr)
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
	hs.mu.Lock()
	maps.DeleteFunc(hs.crashing, func(addr string, _ bool) bool {
		return !slices.ContainsFunc(slots.Nodes(), func(n slotmap.Node) bool { return n.Addr == addr })
	})
	hs.mu.Unlock()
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
func (hs *Hubs) Uncounted(t Topic) int { return hs.common.uncounted(t) }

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
