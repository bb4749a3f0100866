package transport

import (
	"slices"
	"sync"
	"time"
)

// Manual is a clock for tests. Its time changes only when Advance is called.
type Manual struct {
	mu     sync.Mutex
	now    time.Time
	timers []*manualTimer // active timers, sorted by expiry time, then by the order in which they were set
}

// NewManual returns a manual clock that is set to the time `start`.
func NewManual(start time.Time) *Manual { return &Manual{now: start} }

// Now returns the time of the clock.
func (m *Manual) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}

// AfterFunc schedules f to run after d. Advance calls f when it moves the clock that far. If d is 0 or negative, the
// next call of Advance calls f, even Advance(0).
func (m *Manual) AfterFunc(d time.Duration, f func()) Timer {
	t := &manualTimer{clock: m, call: f}
	t.Reset(d)
	return t
}

// Advance moves the clock forward by d, which must not be negative. Do not call it concurrently or from a callback.
//
// Before it returns, Advance runs the callbacks of all timers that become due, in order. This includes timers set by
// those callbacks. During a callback, the clock shows the time at which the timer was due.
func (m *Manual) Advance(d time.Duration) {
	until := m.Now().Add(d)
	for f := m.next(until); f != nil; f = m.next(until) {
		f()
	}
}

// next moves the clock to the next timer and returns that timer's function. If no timer is due by `until`, it moves
// the clock to `until` and returns nil.
func (m *Manual) next(until time.Time) func() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.timers) == 0 || m.timers[0].at.After(until) {
		m.now = until
		return nil
	}
	first := m.timers[0]
	m.timers = slices.Delete(m.timers, 0, 1)
	if first.at.After(m.now) {
		m.now = first.at
	}
	return first.call
}

type manualTimer struct {
	clock *Manual
	call  func()
	at    time.Time // guarded by clock.mu
}

func (t *manualTimer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.stop()
}

func (t *manualTimer) Reset(d time.Duration) bool {
	m := t.clock
	m.mu.Lock()
	defer m.mu.Unlock()
	pending := t.stop()
	t.at = m.now.Add(d)
	after := slices.IndexFunc(m.timers, func(other *manualTimer) bool { return other.at.After(t.at) })
	if after < 0 {
		after = len(m.timers)
	}
	m.timers = slices.Insert(m.timers, after, t)
	return pending
}

func (t *manualTimer) stop() bool {
	i := slices.Index(t.clock.timers, t)
	if i < 0 {
		return false
	}
	t.clock.timers = slices.Delete(t.clock.timers, i, i+1)
	return true
}
