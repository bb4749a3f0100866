package deployments_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// All nodes but the first are 150 ms away, and a new connection takes two more round trips, as with TLS.
func TestDefaultsWorkWithDistantNodes(t *testing.T) {
	const roundTrip = 150 * time.Millisecond
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		near, far := c.Masters()[0], c.Masters()[1]
		for _, addr := range c.Addrs()[1:] {
			require.NoError(c.T, c.Faults.Latency(addr, roundTrip))
		}
		client := c.Connect(func(o *slotmesh.Options) {
			o.Cache = &slotmesh.CacheOptions{}
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr != near {
					time.Sleep(2 * roundTrip)
				}
				return c.Dialer(ctx, network, addr)
			}
		})
		ctx, key := c.Within(5*time.Minute), harness.KeyOn(1, "k")
		use := func() {
			var callers sync.WaitGroup
			for i := range 200 {
				callers.Go(func() {
					time.Sleep(time.Duration(i) * time.Millisecond)
					for range 10 {
						assert.NoError(c.T, client.IncrBy(ctx, key, 0).Err())
					}
				})
			}
			callers.Wait()
			sub := client.SSubscribe(ctx, key)
			defer sub.Close()
			assert.NoError(c.T, client.Set(ctx, key, 1, 0).Err())
			assert.Equal(c.T, "1", client.Get(ctx, key).Val())
			assert.NoError(c.T, client.Get(slotmesh.WithReadFrom(ctx, slotmesh.PreferReplica), key).Err())
			assert.NoError(c.T, client.Watch(ctx, func(tx *redis.Tx) error {
				_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
				return err
			}, key))
			assert.Equal(c.T, "2", client.Get(ctx, key).Val())
			assert.NoError(c.T, client.ScriptLoad(ctx, "return 1").Err())
			keys, _ := client.Scan(ctx, 0, "", 10).Val()
			assert.Equal(c.T, []string{key}, keys)
			assert.Equal(c.T, redis.Nil, client.BLPop(ctx, time.Second, harness.KeyOn(1, "jobs")).Err())
			assert.EqualValues(c.T, 1, client.SPublish(ctx, key, "hello").Val())
		}
		use()
		use()
		replica := c.Faults.Replicas(far)[0]
		require.NoError(c.T, c.Faults.Kill(far))
		require.NoError(c.T, c.Faults.Promote(ctx, replica))
		assert.NoError(c.T, client.Set(ctx, key, 1, 0).Err())
		use()
		c.MoveSlot(harness.SlotOn(1), c.Masters()[2])
		use()
	})
}

func TestSlowDialsMakeNoNodeSuspect(t *testing.T) {
	harness.RequireEmbedded(t)
	for name, cfg := range map[string]clustertest.Config{"cluster": {}, "plain": {Standalone: true}, "Sentinels": {Sentinels: 3}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg.InMemory = true
				servers := clustertest.Start(t, cfg)
				client := servers.Client(t, func(o *slotmesh.Options) {
					o.Retry.MaxRetries = -1
					o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						time.Sleep(1500 * time.Millisecond)
						return servers.Dialer(ctx, network, addr)
					}
				})
				defer time.Sleep(time.Minute) // Close does not wait for a Dialer
				for i := range 10 {
					require.NoError(t, client.Incr(t.Context(), fmt.Sprint(i)).Err())
				}
			})
		})
	}
}

// A name server may need seconds for each look-up.
func TestDialsMayTakeAsLongAsDialTimeoutAllows(t *testing.T) {
	harness.RequireEmbedded(t)
	for name, cfg := range map[string]clustertest.Config{"cluster": {}, "plain": {Standalone: true}, "Sentinels": {Sentinels: 3}} {
		for _, dial := range []time.Duration{2500 * time.Millisecond, 4500 * time.Millisecond} {
			t.Run(fmt.Sprint(name, dial), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cfg.InMemory = true
					servers := clustertest.Start(t, cfg)
					o := &redis.UniversalOptions{Addrs: servers.Addrs(), Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
						time.Sleep(dial)
						return servers.Dialer(ctx, network, addr)
					}}
					if cfg.Sentinels > 0 {
						o.Addrs, o.MasterName = servers.Sentinels(), "mymaster"
					}
					client := slotmesh.NewUniversalClient(o)
					defer time.Sleep(time.Minute) // Close does not wait for a Dialer
					defer client.Close()
					for i := range 10 {
						require.NoError(t, client.Incr(t.Context(), fmt.Sprint(i)).Err())
					}
					_, err := client.Subscribe(t.Context(), "news").ReceiveTimeout(t.Context(), time.Minute)
					require.NoError(t, err)
				})
			})
		}
	}
}
