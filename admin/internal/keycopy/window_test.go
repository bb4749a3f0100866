//go:build integration

package keycopy

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWindowLimitsBatchesAndBytesInFlight(t *testing.T) {
	for size, want := range map[int]int64{1: windowBatches, windowBytes / 3: 3, 2 * windowBytes: 1} {
		synctest.Test(t, func(t *testing.T) {
			const batches = 3 * windowBatches
			var w window
			var sending atomic.Int64
			var most int64
			var finished []int
			for i := range batches {
				require.NoError(t, w.start(size, func() {
					sending.Add(1)
					time.Sleep(time.Duration(batches-i) * time.Second)
					sending.Add(-1)
				}, func() error { finished = append(finished, i); return nil }))
				synctest.Wait()
				most = max(most, sending.Load())
			}
			require.NoError(t, w.drain())
			require.Equal(t, want, most)
			require.Len(t, finished, batches)
			require.True(t, slices.IsSorted(finished))
		})
	}
}
