package workload

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/routing"
)

func TestLedgerFindsEachContradiction(t *testing.T) {
	var l Ledger
	for _, write := range []struct {
		writer string
		err    error
	}{{"a", io.EOF}, {"a", nil}, {"a", nil}, {"a", &routing.Error{Outcome: routing.NotExecuted, Err: io.EOF}}, {"", nil}, {"", nil}} {
		_, end := l.Begin(write.writer)
		end(write.err)
	}
	require.Equal(t, 4, l.Count(routing.Done))
	for stored, want := range map[string]string{
		"a#1 a#2 #4 #5":         "",
		"#5 a#1 #4 a#2 a#0":     "",
		"a#2 a#1 #4 #5":         "a#2 has overtaken write a#1",
		"a#1 #4 #5":             "a#2 was acknowledged, but is lost",
		"a#0 a#0 a#1 a#2 #4 #5": "a#0 was applied twice",
		"a#1 a#2 a#3 #4 #5":     "a#3 was applied, although",
		"a#1 a#2 #4 #5 b":       "nobody has written",
	} {
		if err := l.Check(strings.Fields(stored)); want == "" {
			require.NoError(t, err, stored)
		} else {
			require.ErrorContains(t, err, want, stored)
		}
	}
}

func TestSlowCallsHoldUpALoopButNoArrivals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var looped, arrived atomic.Int64
		loop := Loop(2, func(int, int) bool { time.Sleep(time.Second); looped.Add(1); return true })
		arrivals := Arrivals(2, 100*time.Millisecond, func(int, int) { time.Sleep(time.Second); arrived.Add(1) })
		time.Sleep(1950 * time.Millisecond)
		go loop.Stop()
		arrivals.Stop()
		loop.Wait()
		require.EqualValues(t, 2*2, looped.Load())
		require.EqualValues(t, 2*20, arrived.Load())
	})
}
