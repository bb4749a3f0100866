package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The estimate adapts to the current latencies, no matter how high or low the earlier latencies were.
func TestUsualLatency(t *testing.T) {
	var u UsualLatencies
	require.Zero(t, u.For(1), "nothing is measured")
	take := func(n int, slow, usual, often time.Duration) {
		for i := range n {
			took := usual
			if time.Duration(i)%often == 0 {
				took = slow
			}
			u.Add(1, took)
		}
	}
	take(minMeasured-1, time.Second, time.Millisecond, minMeasured)
	require.Zero(t, u.For(1), "too few commands are measured")
	take(1, time.Millisecond, time.Millisecond, 1)
	require.Equal(t, 1500*time.Microsecond, u.For(1), "the first read was slow")
	take(2000, 100*time.Millisecond, time.Millisecond, 50)
	require.InDelta(t, time.Millisecond, u.For(1), float64(time.Millisecond)/2, "2 % are slow")
	take(2000, 100*time.Millisecond, time.Millisecond, 8)
	require.InDelta(t, 100*time.Millisecond, u.For(1), float64(20*time.Millisecond), "12 % are slow")
	take(3000, 100*time.Millisecond, time.Millisecond, 50)
	require.InDelta(t, time.Millisecond, u.For(1), float64(time.Millisecond)/2, "2 % again")
}

// A coarse clock, or virtual time, can measure a latency of 0.
func TestUsualLatencyGrowsFromZero(t *testing.T) {
	var u UsualLatencies
	u.Add(1, 0)
	for range 1000 {
		u.Add(1, time.Millisecond)
	}
	require.InDelta(t, time.Millisecond, u.For(1), float64(time.Millisecond)/2)
}

func TestUsualLatencyDependsOnTheSize(t *testing.T) {
	var u UsualLatencies
	for range 1000 {
		u.Add(1, time.Millisecond)
		u.Add(600, 60*time.Millisecond)
	}
	require.InEpsilon(t, time.Millisecond, u.For(1), 0.1)
	require.InEpsilon(t, 60*time.Millisecond, u.For(600), 0.1)
	require.InEpsilon(t, 100*time.Millisecond, u.For(1000), 0.1)
	require.Zero(t, u.For(30))
	require.Zero(t, u.For(1<<30))
}
