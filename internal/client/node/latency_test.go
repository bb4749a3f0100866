package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Each latency class (a histogram bucket) includes its upper bound. Any longer latency belongs to a later class.
func TestLatencyClasses(t *testing.T) {
	for i := range LatencyClasses - 1 {
		require.Equal(t, i, latencyClass(LatencyBound(i)))
		require.Equal(t, i+1, latencyClass(LatencyBound(i)+1))
		if i > 0 {
			require.LessOrEqual(t, float64(LatencyBound(i)), 1.25*float64(LatencyBound(i-1)), "it is at most a quarter longer")
		}
	}
	require.Zero(t, latencyClass(0))
	require.Zero(t, latencyClass(-time.Second))
	require.Equal(t, LatencyClasses-1, latencyClass(LatencyBound(LatencyClasses-1)))
	require.Equal(t, time.Duration(1<<63-1), LatencyBound(LatencyClasses-1))
	require.Greater(t, LatencyBound(LatencyClasses-2), 15*time.Second, "longer than any default timeout")
}

func FuzzLatencyClass(f *testing.F) {
	f.Add(int64(0))
	f.Add(int64(time.Second))
	f.Fuzz(func(t *testing.T, d int64) {
		i := latencyClass(time.Duration(d))
		require.LessOrEqual(t, time.Duration(d), LatencyBound(i))
		if i > 0 {
			require.Greater(t, time.Duration(d), LatencyBound(i-1))
		}
	})
}
