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

// If the stream stopped without an error, the caller would believe that it has handled all items.
func TestStreamFailsIfContextEndsJustAfterAWindowHasFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		load := func(ctx context.Context, _ []string) *watchedResult {
			return &watchedResult{err: ctx.Err(), onLook: func() {
				synctest.Wait() // let the window that is loading finish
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
