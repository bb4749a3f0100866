package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A model is a node that takes `delay` for a round and `cost` for each call, with callers who always fill the window.
type model struct {
	delay, cost, deadline time.Duration
	replyBytes            int64
	busyClient            bool
}

func (m model) run(w *Window, now time.Time) time.Time {
	for range 30 {
		n := min(w.Size(), 10_000)
		for range n {
			w.NoteCall(now, now.Add(m.deadline), Usual)
		}
		took := m.delay + time.Duration(n)*m.cost
		now = now.Add(took)
		w.NoteRound(Round{Ended: now, Took: took, Depth: n, Peak: n, Answered: n, Bytes: int64(n) * m.replyBytes, NodeWasSlow: !m.busyClient})
	}
	return now
}

func newWindow(distance time.Duration) (*Window, time.Time) {
	w := New(new(Distance))
	w.distance.note(distance)
	return &w, time.Unix(1, 0)
}

func TestSizeThatAWindowReaches(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		model
		low, high int
	}{
		"100 ms of work":                 {model{cost: ms / 2, deadline: time.Second}, 190, 200},
		"less for short deadlines":       {model{cost: ms / 2, deadline: 50 * ms}, 35, 45},
		"below the usual size if needed": {model{cost: 30 * ms, deadline: 250 * ms}, Least, 8},
		"4 MiB of replies":               {model{cost: ms / 100, deadline: time.Second, replyBytes: 10 << 10}, 400, 410},
		"small replies of a near node":   {model{cost: ms / 1000, deadline: time.Second}, maxCalls, maxCalls},
		"a delay that others cause":      {model{delay: 300 * ms, deadline: 2 * time.Second}, 10_000, 40_000},
		"a client without a processor":   {model{cost: ms, deadline: 250 * ms, busyClient: true}, maxCalls, 40_000},
	} {
		w, now := newWindow(ms)
		test.run(w, now)
		require.GreaterOrEqual(t, w.Size(), test.low, name)
		require.LessOrEqual(t, w.Size(), test.high, name)
	}
}

func TestUnusedWindowBeginsAgain(t *testing.T) {
	for distance, want := range map[time.Duration]int{100 * time.Microsecond: Usual, 50 * time.Millisecond: maxFirst} {
		w, now := newWindow(distance)
		now = model{delay: distance, deadline: time.Second}.run(w, now).Add(2 * memory)
		require.Greater(t, w.Size(), maxFirst)
		w.NoteCall(now, time.Time{}, 0)
		require.Equal(t, want, w.Limit(now, usualTarget))
	}
}

func TestCallsFollowADelayedOneAtTheirRecentRate(t *testing.T) {
	w, now := newWindow(time.Millisecond)
	for range 1000 {
		now = now.Add(time.Millisecond)
		w.NoteRound(Round{Ended: now, Took: time.Millisecond, Depth: 1, Peak: 1, Answered: 1})
	}
	require.Equal(t, Usual, w.Limit(now, 0), "a burst")
	require.Equal(t, 100, w.Limit(now, 50*time.Millisecond))
	require.Equal(t, Usual, w.Limit(now, 2*usualTarget), "the node seems to be overloaded after all")
}
