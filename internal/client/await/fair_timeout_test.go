package await

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimeoutIsExactInAProcessThatLosesNoTime(t *testing.T) {
	for _, d := range []time.Duration{0, time.Microsecond, 300 * time.Millisecond, time.Hour + 1} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			ctx, cancel := FairTimeout(t.Context(), d)
			defer cancel()
			child, cancel := context.WithCancel(ctx)
			defer cancel()
			<-child.Done()
			require.Equal(t, d, time.Since(start))
			require.Equal(t, context.DeadlineExceeded, ctx.Err())
			require.Equal(t, context.DeadlineExceeded, child.Err())
			deadline, _ := ctx.Deadline()
			require.Equal(t, start.Add(d), deadline)
		})
	}
}

func TestTimeoutEndsWithItsParentOrItsCancelFunc(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		parent, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		ctx, cancel := FairTimeout(parent, time.Minute)
		defer cancel()
		<-ctx.Done()
		deadline, _ := ctx.Deadline()
		require.Equal(t, start.Add(time.Second), deadline)
		require.Equal(t, context.DeadlineExceeded, ctx.Err())

		ctx, cancel = FairTimeout(t.Context(), time.Second)
		require.NoError(t, ctx.Err())
		cancel()
		time.Sleep(time.Minute)
		require.Equal(t, context.Canceled, ctx.Err())
	})
}

func TestTimeThatTheProcessLosesDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step, stopped = 100 * time.Millisecond, time.Minute
		start := time.Now()
		ctx, cancel := FairTimeout(t.Context(), steps*step)
		defer cancel()
		ctx.(*timeout).timer.Reset(stopped)
		want := start.Add(stopped + (steps-2)*step)
		time.Sleep(stopped - 1)
		deadline, _ := ctx.Deadline()
		require.WithinDuration(t, want, deadline, 1, "even before the step has finished")
		<-ctx.Done()
		require.Equal(t, want, time.Now())
	})
}
