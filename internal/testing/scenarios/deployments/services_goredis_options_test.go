//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/push"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

type pushHandler func(notification []any)

func (h pushHandler) HandlePushNotification(_ context.Context, _ push.NotificationHandlerContext, notification []any) error {
	h(notification)
	return nil
}

// A program that keeps a cache of its own would serve old values for ever without the invalidations.
func TestPushHandlerGetsInvalidationsAndMayUseTheClient(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, processor := c.Context(), redis.NewPushNotificationProcessor()
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Addrs(), Dialer: c.Dialer, PushNotificationProcessor: processor,
			OnConnect: func(ctx context.Context, conn *redis.Conn) error {
				return conn.Do(ctx, "client", "tracking", "on").Err()
			},
		})
		defer client.Close()
		reloaded := make(chan string, 1)
		require.NoError(c.T, processor.RegisterHandler("invalidate", pushHandler(func(notification []any) {
			reloaded <- fmt.Sprint(notification, client.Get(ctx, "k").Val())
		}), false))
		require.Equal(c.T, redis.Nil, client.Get(ctx, "k").Err())
		require.NoError(c.T, c.Client.Set(ctx, "k", "new", 0).Err())
		select {
		case got := <-reloaded:
			require.Equal(c.T, "[invalidate [k]]new", got)
		case <-ctx.Done():
			c.T.Fatal("no invalidation has arrived")
		}
	})
}

type recorder struct {
	redis.OTelRecorder
	calls []string
}

func (r *recorder) RecordOperationDuration(_ context.Context, _ time.Duration, cmd redis.Cmder, attempts int, err error, _ redis.ConnInfo, _ int) {
	r.calls = append(r.calls, fmt.Sprintf("%s %d %v", cmd.Name(), attempts, err))
}

func (r *recorder) RecordPipelineOperationDuration(_ context.Context, _ time.Duration, name string, commands, _ int, err error, _ redis.ConnInfo, _ int) {
	r.calls = append(r.calls, fmt.Sprintf("%s %d %v", name, commands, err))
}

func TestRecorderOfGoRedisSeesEachCall(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, r := c.Context(), new(recorder)
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: c.Dialer, OTelRecorder: r})
		defer client.Close()
		twice := func(p redis.Pipeliner) error { p.Incr(ctx, "n"); p.Incr(ctx, "n"); return nil }
		client.Get(ctx, "n")
		_, _ = client.Pipelined(ctx, twice)
		_, _ = client.TxPipelined(ctx, twice)
		require.Equal(c.T, []string{"get 1 redis: nil", "PIPELINE 2 <nil>", "MULTI 4 <nil>"}, r.calls)
	})
}
