//go:build integration

package sharding_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestTooManyRedirectsNameSlotAndHops(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		a, b, _ := c.OwnerAndOthers(slot)
		// Connect before MakeBelieve gives the nodes wrong information. The client's slot map then shows the true
		// owner of the slot, master `a`.
		client := c.Connect(harness.NoRetries)
		c.MakeBelieve(slot, map[string]string{a: b, b: a})
		err := client.Incr(c.Context(), harness.KeyIn(slot, "n")).Err()
		require.ErrorIs(c.T, err, slotmesh.ErrTooManyRedirects)
		require.ErrorContains(c.T, err, "too many cluster redirections")
		require.ErrorContains(c.T, err, fmt.Sprint("slot ", slot))
		var failed *slotmesh.Error
		require.ErrorAs(c.T, err, &failed)
		require.Equal(c.T, 6, failed.Attempts)
		require.Equal(c.T, routing.NotExecuted, failed.Outcome)
		rest := err.Error()
		for i := range 6 {
			hop := []string{a, b}[i%2]
			_, after, found := strings.Cut(rest, hop+": MOVED")
			require.True(c.T, found, "hop %d, %s: %v", i+1, hop, err)
			rest = after
		}
		require.Len(c.T, c.Events.TakeRedirects(), 5)
		require.Empty(c.T, c.Events.TakeRetries(), "none of them is a retry")
	})
}

// The client follows the first two redirects immediately. It pauses before each further redirect, because two nodes
// may be redirecting to each other in a loop.
func TestPausesBetweenRedirectsGrow(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		a, b, _ := c.OwnerAndOthers(slot)
		c.MakeBelieve(slot, map[string]string{a: b, b: a})
		require.ErrorIs(c.T, c.Client.Incr(c.Context(), harness.KeyIn(slot, "n")).Err(), slotmesh.ErrTooManyRedirects)
		asked := c.Requests("incr ")
		require.Greater(c.T, len(asked), 6)
		for i, most := range []time.Duration{0, 0, 8 * time.Millisecond, 16 * time.Millisecond, 32 * time.Millisecond} {
			pause := asked[i+1].At.Sub(asked[i].At)
			require.LessOrEqual(c.T, pause, most, "after %d redirections", i+1)
			require.GreaterOrEqual(c.T, pause, most/2, "after %d redirections", i+1)
		}
	})
}

func TestRedirectsAndRetriesAreCountedSeparately(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		a, b, _ := c.OwnerAndOthers(slot)
		client := c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRetries = 5 })
		there, back := fmt.Sprintf("MOVED %d %s", slot, b), fmt.Sprintf("MOVED %d %s", slot, a)
		const wait = harness.Loading
		c.AnswerErrors(clustertest.Selector{Command: "incr"}, wait, there, wait, back, wait, there, wait, back, wait, there)
		c.AnswerErrors(clustertest.Selector{Command: "incr", Addr: b}, there) // node b redirects to itself, although node a owns the slot
		err := client.Incr(c.Context(), harness.KeyIn(slot, "n")).Err()
		require.ErrorIs(c.T, err, slotmesh.ErrTooManyRedirects)
		require.Len(c.T, c.Events.TakeRedirects(), 5)
		require.Len(c.T, c.Events.TakeRetries(), 5)

		c.AnswerErrors(clustertest.Selector{Command: "incr"}, wait, there, wait, back, wait, there, wait, back, wait)
		require.EqualValues(c.T, 1, client.Incr(c.Context(), harness.KeyIn(slot, "n")).Val(), "five retries and four or five redirections")
	})
}
