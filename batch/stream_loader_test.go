//go:build integration

// With a test inside package batch, go compiles slotmesh and clustertest once more for the external tests. The build
// constraint spares the default run that time.

package batch

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// A watchedResult calls a function each time the loader looks at its outcomes.
type watchedResult struct {
	Results
	err    error
	onLook func()
}

func (r *watchedResult) outcomes() *Outcomes {
	r.onLook()
	return r.Results.outcomes()
}

// The stream must end with the context's error. Without an error, the caller would believe that it has handled all
// items.
func TestStreamFailsIfContextEndsJustAfterAWindowHasFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		load := func(ctx context.Context, _ []string) *watchedResult {
			return &watchedResult{err: ctx.Err(), onLook: func() {
				synctest.Wait() // wait until the next window of keys has been loaded
				cancel()
			}}
		}
		items := slices.Values(make([]string, 100))
		var last error
		for r := range windows(ctx, newOptions([]Option{WithWindow(10)}), items, length, load) {
			last = r.err
		}
		require.ErrorIs(t, last, context.Canceled)
	})
}
