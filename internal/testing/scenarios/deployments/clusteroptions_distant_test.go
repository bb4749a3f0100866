//go:build integration

package deployments_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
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
					if err := sleep.For(ctx, 2*roundTrip); err != nil {
						return nil, err
					}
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
	integration.RequireEmbedded(t)
	for name, cfg := range map[string]clustertest.Config{"cluster": {}, "plain": {Standalone: true}, "Sentinels": {Sentinels: 3}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg.InMemory = true
				servers := clustertest.Start(t, cfg)
				client := servers.Client(t, func(o *slotmesh.Options) {
					o.Retry.MaxRetries = -1
					o.AllowStandalone = cfg.Standalone // as in NewUniversalClient, the first load then measures the time to connect
					o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						time.Sleep(1500 * time.Millisecond)
						return servers.Dialer(ctx, network, addr)
					}
				})
				defer time.Sleep(time.Minute) // Close does not wait for a Dialer
				defer client.Close()          // first, or a refresh could begin another dial
				for i := range 10 {
					require.NoError(t, client.Incr(t.Context(), fmt.Sprint(i)).Err())
				}
			})
		})
	}
}

// A name server, a source of tokens or OnConnect may need seconds for each connection.
func TestConnectionsMayBeAsSlowAsWithGoRedis(t *testing.T) {
	integration.RequireEmbedded(t)
	slowDial := func(d, limit time.Duration) func(*redis.UniversalOptions) {
		return func(o *redis.UniversalOptions) {
			dial := o.Dialer
			o.DialTimeout, o.Dialer = limit, func(ctx context.Context, network, addr string) (net.Conn, error) {
				time.Sleep(d)
				return dial(ctx, network, addr)
			}
		}
	}
	for cause, slowDown := range map[string]func(*redis.UniversalOptions){
		"dial of 2.5 s": slowDial(2500*time.Millisecond, 0),
		"dial of 4.5 s": slowDial(4500*time.Millisecond, 0),
		"dial of 12 s":  slowDial(12*time.Second, 30*time.Second),
		"credentials": func(o *redis.UniversalOptions) {
			o.CredentialsProvider = func() (string, string) { time.Sleep(3 * time.Second); return "", "" }
		},
		"dial and credentials": func(o *redis.UniversalOptions) {
			slowDial(4*time.Second, 0)(o)
			o.CredentialsProvider = func() (string, string) { time.Sleep(4 * time.Second); return "", "" }
		},
		"OnConnect beyond DialTimeout": func(o *redis.UniversalOptions) {
			o.DialTimeout = time.Second
			o.OnConnect = func(context.Context, *redis.Conn) error { time.Sleep(1500 * time.Millisecond); return nil }
		},
	} {
		for name, cfg := range map[string]clustertest.Config{"cluster": {}, "plain": {Standalone: true}, "Sentinels": {Sentinels: 3}} {
			t.Run(cause+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cfg.InMemory = true
					ctx, servers := t.Context(), clustertest.Start(t, cfg)
					o := &redis.UniversalOptions{Addrs: servers.Addrs(), Dialer: servers.Dialer}
					if cfg.Sentinels > 0 {
						o.Addrs, o.MasterName = servers.Sentinels(), "mymaster"
					}
					slowDown(o)
					writer, reader := slotmesh.NewUniversalClient(o), slotmesh.NewUniversalClient(o)
					defer time.Sleep(time.Minute) // Close does not wait for these functions
					defer writer.Close()
					defer reader.Close()
					for i := range 10 {
						require.NoError(t, writer.Incr(ctx, fmt.Sprint(i)).Err())
					}
					sub := reader.Subscribe(ctx, "news")
					require.NoError(t, writer.Publish(ctx, "news", "first").Err())
					for _, want := range []any{new(redis.Subscription), new(redis.Message)} {
						got, err := sub.ReceiveTimeout(ctx, time.Second)
						require.NoError(t, err)
						require.IsType(t, want, got)
					}
				})
			})
		}
	}
}

func TestSlowCredentialsDoNotProlongARestart(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, key, master := c.T, harness.KeyOn(0, "k"), c.Masters()[0]
		client := c.Connect(func(o *slotmesh.Options) {
			o.CredentialsProviderContext = func(ctx context.Context) (string, string, error) {
				return "", "", sleep.For(ctx, 1500*time.Millisecond)
			}
		})
		require.NoError(t, client.Incr(c.Context(), key).Err())
		require.NoError(t, c.Faults.Kill(master))
		require.Error(t, client.Incr(c.Within(time.Second), key).Err())
		require.NoError(t, c.Faults.Restart(c.Context(), master))
		require.NoError(t, client.Incr(c.Within(5*time.Second), key).Err())
	})
}

func TestSlowDialReachesNodesThatAnnounceLoopback(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		_, port, _ := net.SplitHostPort(c.Masters()[0])
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: []string{"db:" + port},
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				port, remote := strings.CutPrefix(addr, "db:")
				if !remote {
					return nil, errors.New("connection refused")
				}
				if err := sleep.For(ctx, 3*time.Second); err != nil {
					return nil, err
				}
				return c.Dialer(ctx, network, "127.0.0.1:"+port)
			},
		})
		defer client.Close()
		require.NoError(c.T, client.Incr(c.Context(), harness.KeyOn(1, "k")).Err())
	})
}

// The attempts of the outage never end by themselves, and new ones are quick or have become slow.
func TestNodeIsUsedSoonAfterItsDialsHaveHung(t *testing.T) {
	for _, test := range []struct{ dial, within time.Duration }{{0, 3 * time.Second}, {3 * time.Second, 20 * time.Second}} {
		for outage := 2 * time.Second; outage < 12*time.Second; outage += time.Second {
			harness.Embedded(t, func(c *harness.Cluster) {
				key, master := harness.KeyOn(0, "k"), c.Masters()[0]
				var dial atomic.Int64
				client := c.Connect(func(o *slotmesh.Options) {
					o.Retry.OutageWait = -1 // one call shows how soon the node is used
					o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						if addr == master {
							if err := sleep.For(ctx, time.Duration(dial.Load())); err != nil {
								return nil, err
							}
						}
						return c.Dialer(ctx, network, addr)
					}
				})
				dial.Store(int64(time.Hour))
				require.NoError(c.T, c.Faults.Kill(master))
				require.NoError(c.T, c.Faults.Restart(c.Context(), master))
				require.Error(c.T, client.Incr(c.Within(outage), key).Err())
				dial.Store(int64(test.dial))
				require.NoError(c.T, client.Incr(c.Within(test.within), key).Err(), "%+v after %v", test, outage)
			})
		}
	}
}
