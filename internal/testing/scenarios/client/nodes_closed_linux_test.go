//go:build integration

package client_test

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestNodeClientReplacesClosedTLSConnections(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		proxies := c.StartProxies(true)
		client := c.Connect(proxies.Use)
		client.OnNewNode(func(node *redis.Client) { node.AddHook(tlsExpecter{t: c.T}) })
		for _, end := range []func(){proxies.Close, proxies.Reset, proxies.Close} {
			require.NoError(c.T, client.ForEachMaster(c.Context(), func(ctx context.Context, node *redis.Client) error {
				return node.Ping(ctx).Err()
			}))
			end()
			c.Eventually("all connections have ended", proxies.Idle)
		}
	})
}

// A tlsExpecter is a hook that looks at the certificates of each connection.
type tlsExpecter struct{ t *testing.T }

func (h tlsExpecter) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := next(ctx, network, addr)
		assert.IsType(h.t, new(tls.Conn), nc)
		return nc, err
	}
}

func (tlsExpecter) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (tlsExpecter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
