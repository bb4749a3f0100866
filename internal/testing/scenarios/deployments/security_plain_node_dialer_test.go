//go:build integration

package deployments_test

import (
	"context"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
)

func TestPasswordIsNotSentToANodeWhoseDialerIsReplaced(t *testing.T) {
	withNewClient := func(addr string) *slotmesh.Client {
		o := withOneNode(addr)
		o.NewClient = func(o *redis.Options) *redis.Client {
			o.Dialer = dialPlainTCP
			return redis.NewClient(o)
		}
		return slotmesh.NewClusterClient(o)
	}
	for name, connect := range map[string]func(ctx context.Context, addr string) error{
		"NewClient":              func(ctx context.Context, addr string) error { return pingAndClose(ctx, withNewClient(addr)) },
		"NewClient, node client": func(ctx context.Context, addr string) error { return pingNodeAndClose(ctx, withNewClient(addr)) },
		"dial hook, node client": func(ctx context.Context, addr string) error {
			client := slotmesh.NewClusterClient(withOneNode(addr))
			client.AddHook(plainDialHook{})
			return pingNodeAndClose(ctx, client)
		},
	} {
		t.Run(name, func(t *testing.T) { requireNothingSent(t, connect) })
	}
}
