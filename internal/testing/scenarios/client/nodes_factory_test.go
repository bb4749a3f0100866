//go:build integration

package client_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// changing returns a function for ClusterOptions.NewClient.
func changing(change func(*redis.Options)) func(*redis.Options) *redis.Client {
	return func(o *redis.Options) *redis.Client {
		change(o)
		return redis.NewClient(o)
	}
}

// useEachConnection uses each way in which the client opens a connection.
func useEachConnection(t *testing.T, client *slotmesh.Client) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, client.MSet(ctx, "a", 1, "b", 2, "c", 3).Err())
	require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error { return tx.Get(ctx, "a").Err() }, "a"))
	sub := client.Subscribe(ctx, "news")
	defer sub.Close()
	_, err := sub.Receive(ctx)
	require.NoError(t, err)
	master, err := client.MasterForKey(ctx, "a")
	require.NoError(t, err)
	require.NoError(t, master.Get(ctx, "a").Err())
}

// A fixedStream counts its subscribers.
type fixedStream struct{ subscribers atomic.Int32 }

func (s *fixedStream) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	s.subscribers.Add(1)
	return auth.NewBasicCredentials("default", "right"), sync.OnceValue(func() error { s.subscribers.Add(-1); return nil }), nil
}

func TestCredentialsFromNewClientAreUsed(t *testing.T) {
	stream := new(fixedStream)
	for name, change := range map[string]func(*redis.Options){
		"password": func(o *redis.Options) { o.Password = "right" },
		"provider": func(o *redis.Options) { o.CredentialsProvider = func() (string, string) { return "", "right" } },
		"stream":   func(o *redis.Options) { o.StreamingCredentialsProvider = stream },
		"OnConnect": func(o *redis.Options) {
			given := o.OnConnect
			o.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
				if err := conn.Auth(ctx, "right").Err(); err != nil {
					return err
				}
				return given(ctx, conn)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Password: "right"}.Embedded(t, func(c *harness.Cluster) {
				client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: c.Dialer, NewClient: changing(change)})
				defer client.Close()
				useEachConnection(c.T, client)
			})
			require.Zero(t, stream.subscribers.Load())
		})
	}
}

func TestSubscriberWithNewClientRenewsItsLoginAndDialsAgain(t *testing.T) {
	harness.Config{Password: "right"}.Embedded(t, func(c *harness.Cluster) {
		var hangs atomic.Bool
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Masters(), NewClient: changing(func(o *redis.Options) { o.Password = "right" }),
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if hangs.Swap(false) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return c.Dialer(ctx, network, addr)
			},
		})
		defer client.Close()
		ctx := c.T.Context()
		require.NoError(c.T, client.MSet(ctx, "a", 1, "b", 2, "c", 3).Err())
		time.Sleep(time.Second)
		hangs.Store(true)
		sub := client.SSubscribe(ctx, "news")
		defer sub.Close()
		messages := sub.Channel()
		time.Sleep(2 * time.Minute)
		require.NoError(c.T, client.SPublish(ctx, "news", "later").Err())
		require.Equal(c.T, "later", (<-messages).Payload)
	})
}

func TestNewClientIsCalledOneAtATimeWithTheHostOfTheSeed(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const remote = "192.0.2.5" // only the Dialer below sees it
		var given []string
		var running atomic.Bool
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: []string{strings.Replace(c.Masters()[0], "127.0.0.1", remote, 1)},
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				return c.Dialer(ctx, network, strings.Replace(addr, remote, "127.0.0.1", 1))
			},
			NewClient: changing(func(o *redis.Options) {
				if running.Swap(true) {
					c.T.Error("two calls at once")
				}
				time.Sleep(time.Millisecond)
				given = append(given, o.Addr)
				running.Store(false)
			}),
		})
		defer client.Close()
		require.NoError(c.T, client.MSet(c.Context(), "a", 1, "b", 2, "c", 3).Err())
		require.GreaterOrEqual(c.T, len(given), 3)
		for _, addr := range given {
			require.Contains(c.T, addr, remote)
		}
	})
}

func TestNodeKeepsItsOneClientThroughAFailover(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx, key := c.Context(), harness.KeyOn(0, "k")
		var created atomic.Int32
		c.Client.OnNewNode(func(*redis.Client) { created.Add(1) })
		ping := func(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }
		require.NoError(c.T, c.Client.Set(ctx, key, "v", 0).Err())
		require.NoError(c.T, c.Client.ForEachShard(ctx, ping))
		require.NoError(c.T, c.Promote(ctx, c.Faults.Replicas(c.Masters()[0])[0]))
		require.NoError(c.T, c.Client.Refresh(ctx))
		require.NoError(c.T, c.Client.ForEachShard(ctx, ping))
		require.EqualValues(c.T, 6, created.Load())
		former, err := c.Client.SlaveForKey(ctx, key)
		require.NoError(c.T, err)
		require.Equal(c.T, "v", former.Get(ctx, key).Val(), "its connection from before the failover serves reads")
	})
}

func TestAddressAndDatabaseFromNewClientAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
		const listed = "127.0.0.1:1"
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: listed}}}}, nil
			},
			NewClient: func(*redis.Options) *redis.Client {
				return redis.NewClient(&redis.Options{Addr: server.Addr(), Dialer: server.Dialer, DB: 2})
			},
		})
		defer client.Close()
		var dials atomic.Int32
		h := new(hook)
		h.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return server.Dialer(ctx, network, addr)
		}
		client.AddHook(h)
		useEachConnection(t, client)
		require.EqualValues(t, 4, dials.Load(), "the hook sees each connection once")
		for db, want := range map[int]int64{0: 0, 2: 3} {
			direct := redis.NewClient(&redis.Options{Addr: server.Addr(), Dialer: server.Dialer, DB: db})
			require.Equal(t, want, direct.DBSize(t.Context()).Val(), "database %d", db)
			require.NoError(t, direct.Close())
		}
	})
}

func TestSized_TLSFromNewClientIsUsed(t *testing.T) {
	cluster := clustertest.Start(t, clustertest.Config{TLS: clustertest.ValidCertificate})
	for name, o := range map[string]redis.ClusterOptions{
		"set": {NewClient: changing(func(o *redis.Options) { o.TLSConfig = cluster.TLSConfig() })},
		"completed": {TLSConfig: new(tls.Config), NewClient: changing(func(o *redis.Options) {
			o.TLSConfig = o.TLSConfig.Clone()
			o.TLSConfig.RootCAs = cluster.TLSConfig().RootCAs
		})},
		"in a copy": {NewClient: func(given *redis.Options) *redis.Client {
			o := *given
			o.TLSConfig = cluster.TLSConfig()
			return redis.NewClient(&o)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			o.Addrs = cluster.Addrs()
			client := slotmesh.NewClusterClient(&o)
			defer client.Close()
			useEachConnection(t, client)
			if !integration.Race() { // redis.MonitorCmd has a data race of its own
				require.NoError(t, client.Monitor(t.Context(), make(chan string, 100)).Err())
			}
		})
	}
}

type firstShard struct{}

func (firstShard) Next(int) int { return 0 }

func TestIgnoredOptionThatMattersIsLoggedOnce(t *testing.T) {
	cluster := clustertest.Start(t, clustertest.Config{})
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer()) // slog.SetDefault changes both
	defer log.SetFlags(log.Flags())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	addrs := cluster.Addrs()
	old := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	defer old.Close()
	for _, client := range []*slotmesh.Client{
		slotmesh.NewClusterClient(old.Options()),
		slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ShardPicker: firstShard{}}),
		slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, CommandMetadata: &redis.CommandMetadataConfig{
			Overrides: map[string]*redis.CommandInfo{"get": nil},
		}}),
	} {
		useEachConnection(t, client)
		require.NoError(t, client.Close())
	}
	for _, option := range []string{"ShardPicker", "CommandMetadata.Overrides"} {
		require.Equal(t, 1, strings.Count(logged.String(), "option="+option), option)
	}
}

func TestClientOfANodeClosesAMinuteAfterItsAddressHasLeft(t *testing.T) {
	for _, taken := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			servers, ctx := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true}), t.Context()
			var listed atomic.Value
			var first atomic.Pointer[redis.Client]
			client := slotmesh.NewClusterClient(&redis.ClusterOptions{
				ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
					return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: listed.Load().(string)}}}}, nil
				},
				NewClient: func(o *redis.Options) *redis.Client {
					o.Addr, o.Dialer = servers.Addr(), servers.Dialer
					made := redis.NewClient(o)
					first.CompareAndSwap(nil, made)
					return made
				},
			})
			defer client.Close()
			moveTo := func(addr string) {
				listed.Store(addr)
				require.NoError(t, client.Refresh(ctx))
				require.NoError(t, client.Incr(ctx, "n").Err())
			}
			moveTo("127.0.0.1:1")
			if taken {
				master, err := client.MasterForKey(ctx, "n")
				require.NoError(t, err)
				require.Same(t, first.Load(), master)
			}
			moveTo("127.0.0.1:2")
			time.Sleep(50 * time.Second)
			require.NoError(t, first.Load().Ping(ctx).Err())
			time.Sleep(11 * time.Second)
			if !taken { // no timer watches a client that only supplies options
				moveTo("127.0.0.1:3")
			}
			require.ErrorIs(t, first.Load().Ping(ctx).Err(), redis.ErrClosed)
		})
	}
}

func TestClientOfAMasterWithoutReplicasServesReadsWhenItIsAReplica(t *testing.T) {
	pinging := func(o *redis.Options) *redis.Client {
		node := redis.NewClient(o)
		node.Ping(context.Background())
		return node
	}
	for name, newClient := range map[string]func(*redis.Options) *redis.Client{"default": nil, "NewClient pings": pinging} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
				ctx, key, first := c.Context(), harness.KeyOn(0, "k"), c.Masters()[0]
				second := c.Faults.Replicas(first)[0]
				require.NoError(c.T, c.Kill(first))
				require.NoError(c.T, c.Promote(ctx, second))
				client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: []string{second}, Dialer: c.Dialer, NewClient: newClient})
				defer client.Close()
				read := func() {
					require.NoError(c.T, client.Refresh(ctx))
					node, err := client.SlaveForKey(ctx, key)
					require.NoError(c.T, err)
					require.Equal(c.T, second, node.Options().Addr)
					require.Equal(c.T, redis.Nil, node.Get(ctx, key).Err())
				}
				read()
				require.NoError(c.T, c.Restart(ctx, first))
				require.NoError(c.T, c.Promote(ctx, first))
				read()
			})
		})
	}
}

// A nodeLimiter records what it is asked and told.
type nodeLimiter struct {
	refusal error
	allowed int
	results []error
}

func (l *nodeLimiter) Allow() error {
	if l.refusal == nil {
		l.allowed++
	}
	return l.refusal
}

func (l *nodeLimiter) ReportResult(err error) { l.results = append(l.results, err) }

func TestLimiterFromNewClientDecidesForItsNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, key, open := c.T, c.Context(), harness.KeyOn(1, "k"), errors.New("the breaker is open")
		limiter := &nodeLimiter{refusal: open}
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Masters()[:1], Dialer: c.Dialer, NewClient: changing(func(o *redis.Options) {
			if o.NodeAddress == c.Masters()[1] {
				o.Limiter = limiter
			}
		})})
		defer client.Close()
		for range 2 { // with a dial, and without
			harness.RequireOutcome(t, client.Incr(ctx, key).Err(), open, routing.NotExecuted)
		}
		require.ErrorIs(t, client.Watch(ctx, func(*redis.Tx) error { return nil }, key), open)
		require.NoError(t, client.Incr(ctx, harness.KeyOn(0, "k")).Err())
		require.NoError(t, client.Refresh(ctx))
		require.Empty(t, limiter.results)

		limiter.refusal = nil
		require.EqualValues(t, 1, client.Incr(ctx, key).Val())
		wrongType := client.LPush(ctx, key, 1).Err()
		require.Equal(t, []error{nil, wrongType}, limiter.results)

		require.NoError(t, c.Kill(c.Masters()[1]))
		require.Error(t, client.Get(c.Within(time.Second), key).Err())
		require.Len(t, limiter.results, limiter.allowed)
		require.Error(t, limiter.results[len(limiter.results)-1], "a breaker learns of the outage")
	})
}
