package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
)

func TestLaneIsBetweenTrialsOnlyWhileItsCallsWouldAskInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p, slow, _, over := newStalledPool(t, PoolOptions{ReadTimeout: time.Minute}, exchange("slow"))
		defer close(over)
		idle := mustBorrow(t, p)
		require.NoError(t, do(t.Context(), idle, exchange("fresh")))
		p.GiveBack(idle)
		requireOverflow := func(l Lane, want bool, why string) {
			require.Equal(t, !want, p.IsBetweenOverflowTrials(l), why)
			require.Equal(t, want, p.ShouldOverflow(l, ReadOverflow, slow, time.Time{}), why)
		}

		time.Sleep(2 * conn.SlowAfter)
		requireOverflow(ReadLane, true, "the first trial")
		requireOverflow(ShortWriteLane, true, "another lane on the same connection")
		time.Sleep(overflowTrialEvery - time.Nanosecond)
		requireOverflow(ReadLane, false, "just before the second trial")
		time.Sleep(time.Nanosecond)
		requireOverflow(ReadLane, true, "the second trial")

		p.NoteOverflow(ReadLane, slow, time.Now())
		requireOverflow(ReadLane, true, "that trial has helped")
		requireOverflow(ReadLane, true, "overflow still helps")
	})
}
