package window

import (
	"cmp"
	"sync/atomic"
	"time"
)

// A MinDelay is the shortest time that something has taken, such as a round trip or opening a connection. Unlike an average,
// it grows neither with a pause of the node nor with a busy CPU. It is safe for concurrent use.
type MinDelay struct{ shortest atomic.Int64 }

// Note adds a measurement.
func (m *MinDelay) Note(took time.Duration) {
	d := max(1, int64(took))
	for old := m.shortest.Load(); old == 0 || d < old; old = m.shortest.Load() {
		if m.shortest.CompareAndSwap(old, d) {
			return
		}
	}
}

// Get returns the delay, or 0 before the first measurement.
func (m *MinDelay) Get() time.Duration { return time.Duration(m.shortest.Load()) }

// Or returns the delay, or `unknown` before the first measurement. It rounds both down to whole milliseconds.
func (m *MinDelay) Or(unknown time.Duration) time.Duration {
	return cmp.Or(m.Get(), unknown).Truncate(time.Millisecond)
}

// IsNearby reports whether the delay is as short as a round trip within a data centre.
func (m *MinDelay) IsNearby() bool { return m.Get() < nearby }
