//go:build integration

package client_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// callingCredentials are their own provider. They call the function whenever they are read.
type callingCredentials func()

func (f callingCredentials) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return f, nil, nil
}
func (f callingCredentials) BasicAuth() (username, password string) { f(); return "", "" }
func (callingCredentials) RawCredentials() string                   { return "" }

// A callingHook calls the function before each command and pipeline.
type callingHook func()

func (callingHook) DialHook(next redis.DialHook) redis.DialHook { return next }
func (f callingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { f(); return next(ctx, cmd) }
}
func (f callingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { f(); return next(ctx, cmds) }
}

// A closer is a callback that uses the client and closes it, once the client is set.
type closer struct {
	client   atomic.Pointer[slotmesh.Client]
	returned atomic.Bool
}

func (c *closer) call() {
	if client := c.client.Load(); client != nil {
		client.Stats()
		_ = client.Close()
		c.returned.Store(true)
	}
}

func TestFunctionsInTheOptionsMayCloseTheClient(t *testing.T) {
	for name, set := range map[string]func(c *harness.Cluster, o *slotmesh.Options, call func()){
		"Dialer": func(c *harness.Cluster, o *slotmesh.Options, call func()) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				call()
				return c.Network.Dial(ctx, network, addr)
			}
		},
		"OnConnect": func(_ *harness.Cluster, o *slotmesh.Options, call func()) {
			o.OnConnect = func(context.Context, *redis.Conn) error { call(); return nil }
		},
		"CredentialsProvider": func(_ *harness.Cluster, o *slotmesh.Options, call func()) {
			o.CredentialsProvider = func() (string, string) { call(); return "", "" }
		},
		"StreamingCredentialsProvider": func(_ *harness.Cluster, o *slotmesh.Options, call func()) {
			o.StreamingCredentialsProvider = callingCredentials(call)
		},
		"ClusterSlots": func(c *harness.Cluster, o *slotmesh.Options, call func()) {
			o.ClusterSlots = func(ctx context.Context) ([]redis.ClusterSlot, error) {
				call()
				return c.Client.ClusterSlots(ctx).Result()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				var callback closer
				client := c.Connect(func(o *slotmesh.Options) { set(c, o, callback.call) })
				callback.client.Store(client)
				_ = client.Ready(c.Context()) // it opens connections
				require.ErrorIs(c.T, client.Refresh(c.Context()), slotmesh.ErrClosed)
				c.Eventually("Close returns", callback.returned.Load)
			})
		})
	}
}

// The loader stores a row in a goroutine of its own, which runs the hooks.
func TestHookMayCloseTheClientWhileALoaderStores(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var callback closer
		client := c.Connect()
		client.AddHook(callingHook(callback.call))
		loader, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[string, int]{
			Key: func(id string) string { return id },
			TTL: time.Minute,
			Load: func(context.Context, []string) (map[string]int, error) {
				callback.client.Store(client)
				return map[string]int{"row": 1}, nil
			},
		})
		require.NoError(c.T, err)
		row, _, err := loader.GetOne(c.Context(), "row")
		require.NoError(c.T, err)
		require.Equal(c.T, 1, row)
		require.True(c.T, callback.returned.Load())
	})
}

// Translate may ask a name server, or open a tunnel.
func TestTranslateThatHangsDelaysOnlyItsNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		masters, hang := c.Masters(), c.Context()
		var translations atomic.Int64
		client := c.Connect(func(o *slotmesh.Options) {
			o.Addrs = masters[:1]
			o.Translate = func(addr string) string {
				if addr == masters[2] {
					<-hang.Done()
				}
				translations.Add(1)
				return addr
			}
		})
		require.Error(c.T, client.Set(c.Within(time.Second), harness.KeyOn(2, "k"), "v", 0).Err())
		require.NoError(c.T, client.Set(c.Context(), harness.KeyOn(1, "k"), "v", 0).Err())
		require.ErrorIs(c.T, client.BLPop(c.Context(), time.Second, harness.KeyOn(1, "list")).Err(), redis.Nil)
		require.EqualValues(c.T, 1, translations.Load(), "further connections use the first result")
		require.Len(c.T, client.Stats().Nodes, 3)
		require.NoError(c.T, client.Close())
		require.NoError(c.T, hang.Err(), "nothing has waited for Translate")
	})
}

func TestTranslateMayTakeLongerThanADial(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, key, ended := c.T, c.Context(), harness.KeyOn(1, "k"), c.T.Context()
		client := c.Connect(func(o *slotmesh.Options) {
			o.Addrs, o.DialTimeout = c.Masters()[:1], 200*time.Millisecond
			o.Translate = func(addr string) string {
				select {
				case <-time.After(500 * time.Millisecond):
				case <-ended.Done():
				}
				return addr
			}
		})
		confirmation, err := client.SSubscribe(ctx, key).ReceiveTimeout(ctx, 10*time.Second)
		require.NoError(t, err)
		require.IsType(t, new(redis.Subscription), confirmation)
		require.NoError(t, client.Set(ctx, key, "v", 0).Err())
	})
}

func TestSubscriptionTranslatesAgainWhenItReconnects(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, node := c.T, c.Context(), c.Masters()[1]
		var translations atomic.Int64
		client := c.Connect(func(o *slotmesh.Options) {
			o.Addrs = c.Masters()[:1]
			o.Translate = func(addr string) string {
				if addr == node && translations.Add(1) == 1 {
					return "127.0.0.1:1"
				}
				return addr
			}
		})
		_, err := client.SSubscribe(ctx, harness.KeyOn(1, "k")).ReceiveTimeout(ctx, 10*time.Second)
		require.NoError(t, err)
	})
}

func TestCredentialsThatHangDelayOnlyTheirConnection(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var hangNext atomic.Bool
		hang := c.Context()
		client := c.Connect(func(o *slotmesh.Options) {
			o.Addrs = c.Masters()[:1]
			o.StreamingCredentialsProvider = callingCredentials(func() {
				if hangNext.Swap(false) {
					<-hang.Done()
				}
			})
		})
		synctest.Wait()
		hangNext.Store(true)
		require.Error(c.T, client.Set(c.Within(time.Second), harness.KeyOn(1, "k"), "v", 0).Err())
		require.False(c.T, hangNext.Load())
		require.NoError(c.T, client.Set(c.Within(time.Second), harness.KeyOn(2, "k"), "v", 0).Err())
	})
}

func TestCreationOfANodeClientMayCloseTheClient(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var callback closer
		client := c.Connect()
		callback.client.Store(client)
		var created *redis.Client
		client.OnNewNode(func(node *redis.Client) {
			created = node
			callback.call()
		})
		_, err := client.MasterForKey(c.Context(), "k")
		require.ErrorIs(c.T, err, slotmesh.ErrClosed)
		require.ErrorIs(c.T, created.Ping(c.Context()).Err(), redis.ErrClosed)
	})
}
