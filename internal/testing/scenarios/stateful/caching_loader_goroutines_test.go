//go:build integration

package stateful_test

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestOnlyASlowLoadNeedsAGoroutineForItsLocks(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var isRenewing []bool
		l := new(table).loader(c.T, c.Client, func(o *loaderOptions) {
			o.Load = func(context.Context, []int) (map[int]int, error) {
				for _, pause := range []time.Duration{100 * time.Millisecond, 10 * time.Second} {
					time.Sleep(pause)
					isRenewing = append(isRenewing, bubbleRuns("(*load).keepLocks"))
				}
				return map[int]int{1: 10}, nil
			}
		})
		getRows(c.Context(), c.T, l, 1)
		require.Equal(c.T, []bool{false, true}, isRenewing)
		require.Equal(c.T, "10", c.Value(rowKey(1)), "the lock has lasted")
		pass(time.Millisecond)
		require.False(c.T, bubbleRuns("(*load).keepLocks"))
	})
}

// bubbleRuns reports whether a goroutine in the caller's synctest bubble is in the function.
func bubbleRuns(function string) bool {
	buf := make([]byte, 16<<20)
	stacks := strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")
	bubbleOf := func(stack string) string {
		_, rest, _ := strings.Cut(stack, "synctest bubble ")
		return rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))]
	}
	for _, stack := range stacks[1:] { // the first is that of the caller
		if bubbleOf(stack) == bubbleOf(stacks[0]) && strings.Contains(stack, function) {
			return true
		}
	}
	return false
}
