package placement

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// Even if many callers call Take at the same time, the number of hedged reads does not exceed the allowed
// fraction of reads plus hedgeBurst.
func TestHedgedReadsStayWithinTheirShare(t *testing.T) {
	h := &HedgeBudget{Share: 0.1}
	var taken atomic.Int64
	var callers sync.WaitGroup
	for range 1000 {
		h.Reads.Add(1)
	}
	for range 1000 {
		callers.Go(func() {
			if h.Take() {
				taken.Add(1)
			}
		})
	}
	callers.Wait()
	require.EqualValues(t, hedgeBurst+100, taken.Load())
	require.False(t, h.Allows())
}
