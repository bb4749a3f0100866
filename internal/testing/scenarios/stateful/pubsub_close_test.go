//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestClientClosesWhileSubscribersAreBusy(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for range 5 {
			client := c.Connect()
			var wg sync.WaitGroup
			for i := range 20 {
				wg.Go(func() {
					for range 20 {
						ctx, cancel := context.WithTimeout(c.Context(), time.Duration(rand.N(5))*time.Millisecond+1)
						ps := client.Subscribe(ctx, "a", fmt.Sprint(i))
						_ = ps.SSubscribe(ctx, "b", fmt.Sprint(i))
						if i%3 == 0 {
							ch := ps.Channel()
							client.Publish(ctx, "a", "x")
							select {
							case <-ch:
							case <-ctx.Done():
							}
						} else {
							_, _ = ps.Receive(ctx)
							_ = ps.Unsubscribe(ctx, "a")
							_, _ = ps.Receive(ctx)
						}
						if i%2 == 0 {
							_ = ps.Close()
						}
						cancel()
					}
				})
			}
			time.Sleep(time.Duration(rand.N(40)) * time.Millisecond)
			require.NoError(t, client.Close())
			wg.Wait()
			require.Zero(t, client.Stats().PubSub.Conns)
		}
		time.Sleep(2 * time.Minute) // wait for a go-redis goroutine to end; it keeps trying to deliver a message for up to a minute after Close
	})
}
