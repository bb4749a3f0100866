package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The first round trip is that of a handshake. A call for it would make the pool measure a slow connection twice.
func TestFirstRoundTripEndsNoPeriod(t *testing.T) {
	ends, begun := 0, time.Now()
	m := MinDelay{OnPeriodEnd: func() { ends++ }}
	for now := begun; now.Sub(begun) < period; now = now.Add(time.Second) {
		m.noteRoundTrip(now, time.Millisecond)
	}
	require.Zero(t, ends)
	m.noteRoundTrip(begun.Add(period), time.Millisecond)
	require.Equal(t, 1, ends)
}
