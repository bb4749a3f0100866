package deployment

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// Even with many concurrent calls of Take, at most the share of the reads plus hedgeBurst are hedged.
func TestHedgedReadsStayWithinTheirShare(t *testing.T) {
	h := &HedgeBudget{Share: 0.1}
	var taken atomic.Int64
	var callers sync.WaitGroup
	for range 1000 {
		h.Earn(1)
	}
	for range 1000 {
		callers.Go(func() {
			if h.Take(1) {
				taken.Add(1)
			}
		})
	}
	callers.Wait()
	require.EqualValues(t, hedgeBurst+100, taken.Load())
	require.False(t, h.Allows(1))
}

func TestHedgeBudgetSavesTheRequestsOfRecentExchanges(t *testing.T) {
	h := &HedgeBudget{Share: 0.05}
	for range 3 * hedgeWindow {
		h.Earn(200)
	}
	require.True(t, h.Allows(hedgeBurst+50*200))
	require.False(t, h.Allows(hedgeBurst+50*200+1))
	for range hedgeWindow {
		h.Earn(1)
	}
	require.False(t, h.Take(200), "the savings of the batches have expired")
	require.True(t, h.Take(hedgeBurst+50))
	require.False(t, h.Take(1))
}
