package window

import (
	"cmp"
	"sync/atomic"
	"time"
)

// A MinDelay is the shortest time that something has taken, such as a round trip or opening a connection. Unlike an average,
// it grows neither with a pause of the node nor with a busy CPU. It is safe for concurrent use.
type MinDelay struct {
	// OnPeriodEnd, if set, is called when a period of round trips ends. It must not block, and must lead to a call of BeginPeriod.
	OnPeriodEnd func()

	shortest, inPeriod atomic.Int64
	periodBegan        atomic.Pointer[time.Time]
}

// period outlasts a spike of load. A longer distance shows within two periods.
const period = 3 * time.Minute

// Note adds a measurement.
func (m *MinDelay) Note(took time.Duration) {
	lower(&m.inPeriod, max(1, int64(took)))
	lower(&m.shortest, max(1, int64(took)))
}

func lower(v *atomic.Int64, to int64) {
	for old := v.Load(); (old == 0 || to < old) && !v.CompareAndSwap(old, to); {
		old = v.Load()
	}
}

// noteRoundTrip is like Note, and ends the period if it is due.
func (m *MinDelay) noteRoundTrip(now time.Time, took time.Duration) {
	began := m.periodBegan.Load()
	ends := (began == nil || now.Sub(*began) >= period) && m.periodBegan.CompareAndSwap(began, new(now))
	if ends && began != nil && now.Sub(*began) >= 2*period { // the client was idle, so the measurements are old
		m.BeginPeriod()
	}
	m.Note(took)
	if ends && began != nil && m.OnPeriodEnd != nil {
		m.OnPeriodEnd()
	} else if ends {
		m.BeginPeriod()
	}
}

// BeginPeriod makes Recent ignore the measurements so far.
func (m *MinDelay) BeginPeriod() { m.inPeriod.Store(0) }

// Recent returns the shortest measurement of the period, or 0.
func (m *MinDelay) Recent() time.Duration { return time.Duration(m.inPeriod.Load()) }

// IsOutdated reports whether all measurements of the period exceed the delay by more than noise.
func (m *MinDelay) IsOutdated() bool { return m.Recent() > m.Get()+m.Get()/8+time.Millisecond }

// Renew forgets the measurements from before the period.
func (m *MinDelay) Renew() { m.shortest.Store(cmp.Or(m.inPeriod.Load(), m.shortest.Load())) }

// Get returns the delay, or 0 before the first measurement.
func (m *MinDelay) Get() time.Duration { return time.Duration(m.shortest.Load()) }

// Or returns the delay, or `unknown` before the first measurement. It rounds both down to whole milliseconds.
func (m *MinDelay) Or(unknown time.Duration) time.Duration {
	return cmp.Or(m.Get(), unknown).Truncate(time.Millisecond)
}

// IsNearby reports whether the delay is as short as a round trip within a data centre.
func (m *MinDelay) IsNearby() bool { return m.Get() < nearby }
