//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// The test injects random faults: nodes answer late, break connections or stop answering. Some callers also give up
// early. Every reply must still be correct, and no call may hang.
func TestSized_HedgedReadsAreRightUnderRandomFaults(t *testing.T) {
	seeds := integration.Size(8, 40)
	if integration.Soak() {
		seeds = 200
	}
	for seed := range seeds {
		modes := []routing.ReadFrom{routing.ReadReplica, routing.PreferReplica, routing.PreferMaster, routing.ReadNearest}
		rnd := rand.New(rand.NewPCG(uint64(seed), 1))
		from, share := modes[rnd.IntN(len(modes))], []float64{0.05, 1}[rnd.IntN(2)]
		t.Run(fmt.Sprintf("%d %v %v", seed, from, share), func(t *testing.T) {
			embedded(t, harness.Config{Masters: 1, Replicas: 2}, func(c *cluster) {
				c.setLatencies(usual, usual, usual)
				c.reads(c.T.Context(), 0, 900)
				disturbed := c.disturb(rnd, 40)
				var callers sync.WaitGroup
				for i := range 12 {
					own := rand.New(rand.NewPCG(uint64(seed), uint64(i)))
					callers.Go(func() { c.readRandomly(own, 60) })
				}
				callers.Wait()
				<-disturbed
				time.Sleep(10 * time.Second)
				c.reads(c.T.Context(), 0, 5)
				synctest.Wait()
				stats := c.Client.Stats()
				require.Zero(c.T, stats.Running)
				c.T.Logf("%d hedged, %d won", stats.Hedged, stats.HedgesWon)
			}, readingFrom(from), func(o *slotmesh.Options) { o.Hedge = share })
		})
	}
}

// disturb causes n faults on random nodes, and then closes the returned channel.
func (c *cluster) disturb(rnd *rand.Rand, n int) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range n {
			addr := c.Addrs()[rnd.IntN(3)]
			d := time.Duration(rnd.IntN(40)) * time.Millisecond
			switch rnd.IntN(6) {
			case 0:
				c.faultNextRead(addr, clustertest.Reset, d)
			case 1:
				c.faultNextRead(addr, clustertest.ResetReply, d)
			case 2, 3:
				c.faultNextRead(addr, clustertest.Pass, 3*d)
			case 4:
				_ = c.Pause(addr)
				time.Sleep(5 * d)
				_ = c.Resume(addr)
			case 5:
				_ = c.Faults.Latency(addr, d)
			}
			time.Sleep(d)
		}
	}()
	return done
}

// readRandomly makes n reads, some of them with a short timeout.
func (c *cluster) readRandomly(rnd *rand.Rand, n int) {
	for range n {
		ctx, cancel := context.WithCancel(c.T.Context())
		switch d := time.Duration(rnd.IntN(30)) * time.Millisecond; rnd.IntN(4) {
		case 0:
			ctx, cancel = context.WithTimeout(ctx, d)
		case 1:
			time.AfterFunc(d, cancel)
		}
		key := harness.KeyOn(0, fmt.Sprint(rnd.IntN(harness.KeysFilled)))
		got, err := c.Client.Get(ctx, key).Result()
		switch {
		case err == nil && got != key:
			c.T.Errorf("GET %s: got %q", key, got)
		case err != nil && !errors.Is(err, endOf(ctx)):
			c.T.Errorf("GET %s: %v, while its context says %v", key, err, ctx.Err())
		}
		cancel()
	}
}

// endOf returns the context error that a failed call is expected to have. This is normally ctx.Err(). But a call gives
// up early when there is no time for another attempt. So endOf already returns DeadlineExceeded when the deadline is
// less than 30 ms away.
func endOf(ctx context.Context) error {
	if end, ok := ctx.Deadline(); ok && ctx.Err() == nil && time.Until(end) < 30*time.Millisecond {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}
