package slotmeshotel

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSpanSaysWhatHeldUpItsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t)
		s.instrumentTracing(TracingOptions{SkipDials: true})
		master := s.Masters()[1]
		set := func(ctx context.Context) { require.NoError(t, s.client.Set(ctx, key(1), 1, 0).Err()) }
		require.Empty(t, s.spanOf(set).Events())

		replica := s.Replicas(master)[0]
		require.NoError(t, s.Kill(master))
		synctest.Wait()
		time.AfterFunc(3*time.Second, func() { _ = s.Promote(t.Context(), replica) })
		events := s.spanOf(set).Events()
		require.Len(t, events, 1)
		require.Equal(t, "slotmesh.held_up", events[0].Name)
		attrs := asMap(events[0].Attributes)
		require.Subset(t, attrs, asMap(peerAttrs(master)))
		require.Contains(t, attrs["slotmesh.waited"], "s for "+master+", which was down")
	})
}
