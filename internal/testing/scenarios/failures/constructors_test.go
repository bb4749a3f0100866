//go:build integration

package failures_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

func TestDeadlineHidesNoErrorOfOnConnect(t *testing.T) {
	integration.RequireEmbedded(t)
	synctest.Test(t, func(t *testing.T) {
		server, refusal := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true}), errors.New("refused")
		for i := range 100 {
			limit := time.Duration(45+5*i) * time.Millisecond
			client := slotmesh.NewWith(&redis.Options{
				Addr: server.Addrs()[0], Dialer: server.Dialer,
				OnConnect: func(ctx context.Context, _ *redis.Conn) error {
					_ = sleep.For(ctx, 40*time.Millisecond)
					return refusal
				},
			}, func(o *slotmesh.Options) { o.Retry.MaxRetries = i % 2 })
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			err := client.Set(ctx, "k", "v", 0).Err()
			cancel()
			require.NoError(t, client.Close())
			require.ErrorIs(t, err, refusal, "within %v", limit)
			require.True(t, slotmesh.SafeToRetry(err))
		}
	})
}
