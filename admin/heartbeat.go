package admin

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
)

// maxSilence is how long a running plan may go without an event.
const maxSilence = 5 * time.Second

// withHeartbeat calls `work` with a function that passes events to `progress`. Whenever the work has been silent for
// maxSilence, it adds an event that says what the work is waiting for.
func withHeartbeat(ctx context.Context, progress func(Progress), work func(context.Context, func(Progress)) error) error {
	turn := make(chan struct{}, 1) // holding it guards `last`, and allows a call of progress
	var last Progress
	var reason atomic.Pointer[error] // why the plan has waited since its last event
	silence := time.NewTicker(maxSilence)
	defer silence.Stop()
	send := func(event Progress) {
		turn <- struct{}{}
		defer func() { <-turn }()
		last = event
		reason.Store(nil)
		progress(event)
		silence.Reset(maxSilence)
	}
	beat := func() {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
			progress(Progress{Phase: last.Phase, Done: last.Done, Total: last.Total, Unit: last.Unit, Fraction: last.Fraction, Keys: last.Keys, Waiting: describeWait(reason.Swap(nil))})
		default: // progress is handling an event
		}
	}
	var beating sync.WaitGroup
	defer beating.Wait()
	done := make(chan struct{})
	defer close(done)
	beating.Go(func() {
		for {
			select {
			case <-silence.C:
				beat()
			case <-done:
				return
			}
		}
	})
	return work(retry.WithWatcher(ctx, func(err error) { reason.Store(&err) }), send)
}

func describeWait(reason *error) string {
	if reason == nil {
		return "the servers are still working on this step"
	}
	return strings.ReplaceAll((*reason).Error(), ": "+retry.ErrProgress.Error(), "")
}
