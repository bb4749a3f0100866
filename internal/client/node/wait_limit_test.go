package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/marks"
)

type fakeCalls struct{ begun, running int64 }

func (c *fakeCalls) Begun() int64   { return c.begun }
func (c *fakeCalls) Running() int64 { return c.running }

// repeat calls f n times, and returns how often it has allowed a wait.
func repeat(n int, f func(*marks.CallGroup, bool) error, worthFreeing bool) (waiting int) {
	for range n {
		if f(nil, worthFreeing) == nil {
			waiting++
		}
	}
	return waiting
}

func TestOnlyStuckCallersAreRejected(t *testing.T) {
	for name, test := range map[string]struct {
		waiting, running, laterCalls, want int
	}{
		"stuck":                 {100, 100, 0, stuckWaiting},
		"few callers":           {fewCallers, fewCallers, 0, fewCallers},
		"most callers are free": {100, 200, 0, 100},
		"the calls go on":       {100, 100, 600, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := &fakeCalls{begun: 1000, running: int64(test.running)}
			l := NewWaitLimit(1000, calls)
			time.Sleep(time.Second)
			require.Equal(t, test.waiting, repeat(test.waiting, l.Enter, true), name)
			time.Sleep(time.Second)
			calls.begun += int64(test.laterCalls)
			require.Equal(t, test.waiting, repeat(test.waiting, l.Stay, false), "%s: the node may just be slow", name)
			require.Equal(t, test.want, repeat(test.waiting, l.Stay, true), name)
			require.EqualValues(t, test.want, l.Waiting(), name)
			time.Sleep(2 * maxQuiet)
			require.Equal(t, 100, repeat(100, l.Enter, true), "%s: the next outage is judged anew", name)
		})
	}
}

func TestAllCallsMayWaitForNodeThatIsOnlySlow(t *testing.T) {
	calls := &fakeCalls{running: 100}
	require.Equal(t, 100, repeat(100, NewWaitLimit(1000, calls).Enter, false))
	require.Equal(t, 10, repeat(100, NewWaitLimit(10, calls).Enter, false), "up to the maximum")
	require.Equal(t, 100, repeat(100, NewWaitLimit(0, calls).Enter, true), "0 is no limit")
}

// In each second, only a limited number of rejected calls return immediately. Further rejected calls pause before they
// return, so that retry loops do not keep the CPU busy.
func TestManyRejectedCallsPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewWaitLimit(1, new(fakeCalls))
		for range maxRejections {
			require.Zero(t, l.RejectionPause())
		}
		require.Positive(t, l.RejectionPause())
	})
}
