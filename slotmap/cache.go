package slotmap

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
)

// Source loads the slot map from the cluster. It must return soon after ctx has ended. A Cache never calls its
// Source concurrently.
type Source func(ctx context.Context) (*Map, error)

// CacheOptions are the options of a [Cache]. The zero value selects the defaults.
type CacheOptions struct {
	// MinInterval is the minimum time from the start of one refresh to the start of the next background refresh. The
	// Cache adds a random delay of up to 25 %. The default is 200 ms, that is, at most five background refreshes per
	// second. -1 removes the limit.
	MinInterval time.Duration
	// Period is how often the Cache refreshes on its own, when nobody requests a refresh. The Cache adds a random delay of
	// up to 10 %. The default is 60 s. -1 disables periodic refreshes.
	Period time.Duration
	// Timeout limits the duration of one refresh. The default is 5 s. -1 removes the limit.
	Timeout time.Duration
	// OnRefresh, if not nil, is called after each refresh. It receives the current Map, the time that the Source took,
	// and the error. If there is an error, the Map is nil.
	//
	// OnRefresh runs in the goroutine of the Cache, and callers of Refresh wait until it returns. It must not block,
	// and must not call Refresh or Close.
	OnRefresh func(*Map, time.Duration, error)
}

func (o CacheOptions) withDefaults() CacheOptions {
	o.MinInterval = orDefault(o.MinInterval, 200*time.Millisecond)
	o.Period = orDefault(o.Period, time.Minute)
	o.Timeout = orDefault(o.Timeout, 5*time.Second)
	return o
}

// orDefault returns the effective value of a duration option: byDefault if d is 0 (unset), 0 if d is negative
// (disabled), and d itself if it is positive.
func orDefault(d, byDefault time.Duration) time.Duration {
	if d == 0 {
		return byDefault
	}
	return max(d, 0)
}

// Cache holds the current Map of a cluster. It is safe for concurrent use.
//
// Old information never replaces newer information:
//   - A refresh replaces the whole Map, except for slots that got a MOVED reply during the refresh.
//   - A MOVED reply is ignored if the slot's master has changed since the command was sent. The reply may be
//     older than that change.
type Cache struct {
	door

	source  Source
	opts    CacheOptions
	current atomic.Pointer[Map]

	// mu guards the fields below. It is held while the Map is changed and the subscribers are called. It is not held
	// while the Source loads a Map.
	mu          sync.Mutex
	version     uint64                // version of the current Map
	changed     [hashtag.Slots]uint64 // for each slot, the version in which its master last changed
	confirmed   map[uint16]bool       // slots that had a MOVED reply during the running refresh; nil: no refresh runs
	movedAt     map[uint16]time.Time  // for each slot, the time of the last MOVED reply
	subscribers []*subscriber

	refresher
}

type subscriber struct {
	fn func(Delta)
}

// NewCache returns a Cache that loads its Maps from source. It has no Map until the first [Cache.Refresh]. Its
// goroutine runs until [Cache.Close].
func NewCache(source Source, opts CacheOptions) *Cache {
	if source == nil {
		panic("slotmap: NewCache needs a Source")
	}
	c := &Cache{source: source, opts: opts.withDefaults()}
	c.start()
	return c
}

// Load returns the current Map, or nil before the first successful refresh. It only reads a pointer, and also works
// after Close.
func (c *Cache) Load() *Map { return c.current.Load() }

// Subscribe calls fn for every change of the Map, in order and never concurrently. The first [Delta] has a nil From. It
// arrives before Subscribe returns, or with the first Map. Each later From is the previous To.
//
// fn gets each Map before [Cache.Load] returns it, and before the Moved or Refresh that caused it returns. If you
// derive data from Delta.To, store that Map with the data, and use it instead of Load, also for [Cache.Moved].
//
// fn delays all changes, so it must not block. Of this Cache, it may call only Load and RefreshSoon. cancel ends the
// subscription, and waits for a running fn.
func (c *Cache) Subscribe(fn func(Delta)) (cancel func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &subscriber{fn}
	if current := c.current.Load(); current != nil {
		fn(Diff(nil, current))
	}
	c.subscribers = append(c.subscribers, s)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.subscribers = slices.DeleteFunc(c.subscribers, func(other *subscriber) bool { return other == s })
	}
}

// store installs the result of a refresh and returns the current Map. If nothing has changed, the existing Map is kept.
func (c *Cache) store(m *Map, err error) (*Map, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	confirmed := c.confirmed
	c.confirmed = nil
	if err != nil {
		return nil, err
	}
	if c.closed() {
		return nil, ErrClosed
	}
	current := c.current.Load()
	m = m.corrected(confirmed, current)
	if current == nil || !m.same(current) {
		c.publish(m)
	}
	return c.current.Load(), nil
}

// publish stores a copy of m as the current Map. It needs a copy because it sets the fields `cache` and `version`, and
// the Source may still be using m.
func (c *Cache) publish(m *Map) {
	next := *m
	c.version++
	next.cache, next.version = c, c.version
	delta := Diff(c.current.Load(), &next)
	for _, move := range delta.Moves {
		fill(c.changed[:], move.Range, c.version)
	}
	for _, s := range c.subscribers {
		s.fn(delta)
	}
	c.current.Store(&next)
}
