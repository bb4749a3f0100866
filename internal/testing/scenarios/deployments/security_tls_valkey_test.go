//go:build integration

package deployments_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
)

var (
	valkeyThatCrashes = clustertest.Config{Version: "valkey-8.1", TLS: clustertest.ValidCertificate}
	mendedValkey      = clustertest.Config{Version: "valkey-9.1", TLS: clustertest.ValidCertificate} // it imitates 9.1.2
)

func smallValues(o *slotmesh.Options) { o.SmallValues = true }

func TestNoTwoRepliesWithDataShareAConnectionOfAValkeyThatCrashes(t *testing.T) {
	for name, call := range map[string]tlsCall{
		"GET":    do("get", "long"),
		"LPOP":   do("lpop", "jobs"),
		"script": do("eval", "return 0", 0),
		"batch": func(ctx context.Context, client *slotmesh.Client) error {
			_, err := batch.MGet(ctx, client, []string{"long", "other"})
			return err
		},
	} {
		require.True(t, borrows(t, valkeyThatCrashes, 3, call), name)
		require.False(t, borrows(t, valkeyThatCrashes, 3, call, smallValues), name)
		require.False(t, borrows(t, mendedValkey, 3, call), name)
		require.False(t, borrows(t, clustertest.Config{Version: "valkey-8.1"}, 3, call), name)
	}
	require.False(t, borrows(t, valkeyThatCrashes, 3, do("incr", "n")))
}

func TestSmallValuesLetsOnlyScriptsWithNumbersShareAConnectionOfRedis(t *testing.T) {
	redisWithTLS := clustertest.Config{TLS: clustertest.ValidCertificate}
	require.False(t, borrows(t, redisWithTLS, 3, do("eval", "return {redis.call('incr', KEYS[1]), 0}", 1, "n"), smallValues))
	require.True(t, borrows(t, redisWithTLS, 3, do("eval", "return 'job'", 0), smallValues))
	require.True(t, borrows(t, redisWithTLS, 3, do("lpop", "jobs"), smallValues))
}

func TestOneLineOfTheLogSaysWhySharingIsOff(t *testing.T) {
	var logged bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	require.True(t, borrows(t, valkeyThatCrashes, 3, do("get", "long")))
	require.Equal(t, 1, strings.Count(logged.String(), "do not share connections"))
	require.Regexp(t, `8\.1\.10, 9\.0\.6 or 9\.1\.2.*SmallValues`, logged.String())
}

// withServer runs a test with a client of a standalone server that is 5 ms away.
func withServer(t *testing.T, cfg clustertest.Config, change func(*slotmesh.Options), test func(*testing.T, *clustertest.Cluster, *slotmesh.Client)) {
	synctest.Test(t, func(t *testing.T) {
		cfg.Standalone, cfg.InMemory = true, true
		server := clustertest.Start(t, cfg)
		require.NoError(t, server.Latency(server.Addr(), 5*time.Millisecond))
		client := slotmesh.NewWith(&redis.Options{Addr: server.Addr(), Dialer: server.Dialer, TLSConfig: server.TLSConfig()}, change)
		defer client.Close()
		test(t, server, client)
	})
}

func TestMissesOfTheCacheBorrowConnectionsThatTrackTheirKeys(t *testing.T) {
	const keys = 50
	withCache := func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} }
	withServer(t, valkeyThatCrashes, withCache, func(t *testing.T, server *clustertest.Cluster, client *slotmesh.Client) {
		for round := range 3 {
			for i := range keys {
				require.NoError(t, server.Set(t.Context(), fmt.Sprint(i), fmt.Sprint(round)))
			}
			time.Sleep(time.Minute) // idle connections must keep their entries up to date
			for _, wantsHits := range []bool{false, true} {
				var all sync.WaitGroup
				began := time.Now()
				for i := range keys {
					all.Go(func() { assert.Equal(t, fmt.Sprint(round), client.Get(t.Context(), fmt.Sprint(i)).Val()) })
				}
				all.Wait()
				require.Equal(t, wantsHits, time.Since(began) == 0)
			}
		}
		require.Greater(t, client.PoolStats().TotalConns, uint32(4))
	})
}

func TestPubSubsShareNoConnectionOfAValkeyThatCrashes(t *testing.T) {
	const subscribers, withOwnConnection = 40, 16
	for name, c := range map[string]struct {
		server clustertest.Config
		change func(*slotmesh.Options)
		want   int
	}{
		"affected":    {valkeyThatCrashes, nil, subscribers},
		"SmallValues": {valkeyThatCrashes, smallValues, withOwnConnection + 1},
		"mended":      {mendedValkey, nil, withOwnConnection + 1},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, c.server, c.change, func(t *testing.T, _ *clustertest.Cluster, client *slotmesh.Client) {
				var all sync.WaitGroup
				for range subscribers { // before the client knows its server
					all.Go(func() {
						sub := client.Subscribe(t.Context(), "news")
						t.Cleanup(func() { _ = sub.Close() })
						_, err := sub.Receive(t.Context())
						assert.NoError(t, err)
					})
				}
				all.Wait()
				require.Equal(t, c.want, client.Stats().PubSub.Conns)
			})
		})
	}
}

func TestSubscribersOfAnUnknownServerGetTheConnectionsThatItNeeds(t *testing.T) {
	const subscribers, withOwnConnection = 100, 16
	for name, c := range map[string]struct {
		server clustertest.Config
		want   int
	}{
		"Redis":    {clustertest.Config{TLS: clustertest.ValidCertificate}, withOwnConnection + 1},
		"affected": {valkeyThatCrashes, subscribers + 1},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, c.server, nil, func(t *testing.T, server *clustertest.Cluster, client *slotmesh.Client) {
				require.NoError(t, server.Kill(server.Addr()))
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var all sync.WaitGroup
				for i := range subscribers {
					events := client.Subscribe(ctx, fmt.Sprint("user:", i)).ChannelWithSubscriptions()
					all.Go(func() {
						assert.Equal(t, &redis.Subscription{Kind: "subscribe", Channel: fmt.Sprint("user:", i), Count: 1}, <-events)
						assert.Equal(t, &redis.Message{Channel: fmt.Sprint("user:", i), Payload: "x"}, <-events)
					})
				}
				for range subscribers {
					messages := client.Messages(ctx, "news")
					all.Go(func() {
						var last error
						for _, err := range messages {
							if err == nil {
								break
							}
							last = err
						}
						assert.ErrorIs(t, last, slotmesh.ErrMessagesLost)
					})
				}
				time.Sleep(10 * time.Second)
				require.NoError(t, server.Restart(ctx, server.Addr()))
				time.Sleep(10 * time.Second)

				require.Equal(t, c.want, client.Stats().PubSub.Conns)
				require.EqualValues(t, subscribers, client.Publish(ctx, "news", "x").Val())
				for i := range subscribers {
					require.EqualValues(t, 1, client.Publish(ctx, fmt.Sprint("user:", i), "x").Val())
				}
				all.Wait()
			})
		})
	}
}
