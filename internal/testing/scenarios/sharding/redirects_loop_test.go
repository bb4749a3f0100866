//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestMastersThatNameEachOtherForAWhileCostNoError(t *testing.T) {
	for _, code := range []string{"MOVED", "ASK"} {
		for _, lasts := range []time.Duration{100 * time.Millisecond, 20 * time.Second} {
			harness.Embedded(t, func(c *harness.Cluster) {
				slot := c.NewSlot()
				a, b, _ := c.OwnerAndOthers(slot)
				time.AfterFunc(lasts, c.AnswerAll(clustertest.Selector{Addr: a, Command: "incr"}, fmt.Sprintf("%s %d %s", code, slot, b)).Remove)
				n, err := c.Client.Incr(c.Within(lasts+2*time.Second), harness.KeyIn(slot, "n")).Result()
				require.NoError(c.T, err)
				require.EqualValues(c.T, 1, n)
				require.Less(c.T, len(c.Requests("incr ")), 100)
			})
		}
	}
}

func TestLastingLoopEndsWithTheWaitAndHasAShortError(t *testing.T) {
	for _, limit := range []int{0, 1, math.MaxInt} {
		harness.Embedded(t, func(c *harness.Cluster) {
			slot := c.NewSlot()
			a, b, _ := c.OwnerAndOthers(slot)
			client := c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRedirects = limit })
			c.MakeBelieve(slot, map[string]string{a: b, b: a})
			loop := func(ctx context.Context, seconds float64) error {
				begun := time.Now()
				err := client.Incr(ctx, harness.KeyIn(slot, "n")).Err()
				harness.RequireOutcome(c.T, err, slotmesh.ErrTooManyRedirects, routing.NotExecuted)
				require.InDelta(c.T, seconds, time.Since(begun).Seconds(), 0.6)
				require.ErrorContains(c.T, err, a+": MOVED to "+b)
				require.ErrorContains(c.T, err, b+": MOVED to "+a)
				require.Less(c.T, len(err.Error()), 600)
				return err
			}
			require.NotErrorIs(c.T, loop(c.T.Context(), 4), context.DeadlineExceeded)
			require.ErrorIs(c.T, loop(c.Within(30*time.Second), 30), context.DeadlineExceeded)
		})
	}
}

func TestSixthNewNodeIsNotAsked(t *testing.T) {
	harness.Config{Masters: 7}.Embedded(t, func(c *harness.Cluster) {
		masters := c.Masters()
		for i, addr := range masters[:6] {
			c.AnswerAll(clustertest.Selector{Addr: addr, Command: "incr"}, "MOVED 0 "+masters[i+1])
		}
		require.ErrorIs(c.T, c.Client.Incr(c.Context(), harness.KeyIn(0, "n")).Err(), slotmesh.ErrTooManyRedirects)
		require.Len(c.T, c.Requests("incr "), 6)
	})
}
