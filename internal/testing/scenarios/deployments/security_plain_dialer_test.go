//go:build integration

package deployments_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
)

// requireNothingSent gives `connect` the address of a listener. Its error must name the missing TLS, and no byte may arrive.
func requireNothingSent(t *testing.T, connect func(ctx context.Context, addr string) error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var received atomic.Int64
	var readers sync.WaitGroup
	readers.Go(func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			n, _ := io.CopyN(io.Discard, nc, 1)
			received.Add(n)
			_ = nc.Close()
		}
	})
	err = connect(slotmesh.WithMaxWait(within(t), 0), l.Addr().String())
	require.NoError(t, l.Close())
	readers.Wait()
	require.ErrorContains(t, err, "has connected without TLS")
	require.Zero(t, received.Load())
}

var dialPlainTCP = new(net.Dialer).DialContext

// A plainDialHook replaces the dialer.
type plainDialHook struct{}

func (plainDialHook) DialHook(redis.DialHook) redis.DialHook          { return dialPlainTCP }
func (plainDialHook) ProcessHook(redis.ProcessHook) redis.ProcessHook { return nil }
func (plainDialHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return nil
}

func pingAndClose(ctx context.Context, client *slotmesh.Client) error {
	defer client.Close()
	return client.Ping(ctx).Err()
}

// withOneNode returns options that need no connection to find the node.
func withOneNode(addr string) *redis.ClusterOptions {
	return &redis.ClusterOptions{
		Password: "s3cr3t", TLSConfig: new(tls.Config),
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}, nil
		},
	}
}

func pingNodeAndClose(ctx context.Context, client *slotmesh.Client) error {
	defer client.Close()
	node, err := client.MasterForKey(ctx, "k")
	if err != nil {
		return err
	}
	return node.Ping(ctx).Err()
}

func TestPasswordIsNotSentWithoutTheTLSThatTheOptionsAskFor(t *testing.T) {
	plain := func(addr string) *redis.Options {
		return &redis.Options{Addr: addr, Password: "s3cr3t", TLSConfig: new(tls.Config), Dialer: dialPlainTCP}
	}
	for name, connect := range map[string]func(ctx context.Context, addr string) error{
		"standalone": func(ctx context.Context, addr string) error {
			return pingAndClose(ctx, slotmesh.NewClient(plain(addr)))
		},
		"Sentinel": func(ctx context.Context, addr string) error {
			return pingAndClose(ctx, slotmesh.NewFailoverClient(&redis.FailoverOptions{
				MasterName: "m", SentinelAddrs: []string{addr}, SentinelPassword: "s3cr3t", TLSConfig: new(tls.Config), Dialer: dialPlainTCP,
			}))
		},
		"node client": func(ctx context.Context, addr string) error {
			o := withOneNode(addr)
			o.Dialer = dialPlainTCP
			return pingNodeAndClose(ctx, slotmesh.NewClusterClient(o))
		},
		"dial hook": func(ctx context.Context, addr string) error {
			client := slotmesh.NewClusterClient(withOneNode(addr))
			client.AddHook(plainDialHook{})
			return pingAndClose(ctx, client)
		},
		"admin": func(ctx context.Context, addr string) error {
			a, err := admin.New(admin.Options{Addrs: []string{addr}, Password: "s3cr3t", TLSConfig: new(tls.Config), Dialer: dialPlainTCP})
			if err != nil {
				return err
			}
			defer a.Close()
			_, err = a.Health(ctx)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) { requireNothingSent(t, connect) })
	}
}
