//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

const password = "a secret password"

// Besides the application's own commands, the client needs permission only for CLUSTER SLOTS.
func TestMissingPermissionNamesUserCommandAndNode(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // for a user that starts without channels
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{})
	for _, addr := range c.Addrs() {
		_, err := c.Do(within(t), addr, "ACL", "SETUSER", "app", "on", ">"+password, "~app:*", "&app:*",
			"+get", "+set", "+multi", "+exec", "+watch", "+unwatch", "+cluster|slots")
		require.NoError(t, err)
	}
	client := harness.Connect(t, slotmesh.Options{
		Addrs: c.Masters()[:1], CredentialsProvider: func() (string, string) { return "app", password },
	})
	ctx, key := within(t), "app:1"

	for name, call := range map[string]func() error{
		"publish":  func() error { return client.Publish(ctx, "app:news", "x").Err() },
		"spublish": func() error { return client.SPublish(ctx, "app:news", "x").Err() },
		"eval":     func() error { return client.Eval(ctx, "return 1", []string{key}).Err() },
		"get":      func() error { return client.Get(ctx, "foreign").Err() },
		"dbsize":   func() error { return client.DBSize(ctx).Err() },
		"flushall": func() error { return client.FlushAll(ctx).Err() },
		"incr": func() error {
			_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Set(ctx, key, 1, 0); p.Incr(ctx, key); return nil })
			return err
		},
		"del": func() error {
			return client.Watch(ctx, func(tx *redis.Tx) error { return tx.Del(ctx, key).Err() }, key)
		},
		"subscribe":  func() error { return receive(ctx, client.Subscribe(ctx, "app:news")) },
		"psubscribe": func() error { return receive(ctx, client.PSubscribe(ctx, "app:*")) },
		"ssubscribe": func() error { return receive(ctx, client.SSubscribe(ctx, "app:news")) },
	} {
		t.Run(name, func(t *testing.T) {
			err := call()
			t.Log(err)
			require.ErrorContains(t, err, `user "app"`)
			require.Regexp(t, fmt.Sprintf(`\b%s at 127\.0\.0\.1:\d+`, name), err.Error())
			require.NotContains(t, err.Error(), password)
			require.True(t, redis.IsPermissionError(err))
			require.True(t, redis.HasErrorPrefix(err, "NOPERM"))
			require.ErrorAs(t, err, new(redis.Error))
			if name != "subscribe" && name != "psubscribe" && name != "ssubscribe" {
				require.Equal(t, slotmesh.NotExecuted, routing.OutcomeOf(err))
			}
		})
	}
	require.NoError(t, client.Set(ctx, key, 1, 0).Err())

	t.Run("scan", func(t *testing.T) { testScanPermissions(t, c, client, key) })
}

// A scan needs either SCAN, or the commands that list the keys of a slot. If the ACL forbids a command, the error must
// name both that command and SCAN.
func testScanPermissions(t *testing.T, c *realcluster.Cluster, client *slotmesh.Client, key string) {
	scan := func(rules ...any) (keys []string, err error) {
		for _, addr := range c.Addrs() {
			_, err := c.Do(within(t), addr, append([]any{"ACL", "SETUSER", "app"}, rules...)...)
			require.NoError(t, err)
		}
		for key, err := range client.ScanAll(within(t), "app:*") {
			if err != nil {
				return nil, err
			}
			keys = append(keys, key)
		}
		return keys, nil
	}
	requireDenied := func(err error, command string) {
		require.ErrorContains(t, err, "'"+command+"'")
		require.Regexp(t, `\bscan at 127\.0\.0\.1:\d+, user "app"`, err.Error())
		require.NotContains(t, err.Error(), password)
		require.True(t, redis.IsPermissionError(err))
		require.Equal(t, slotmesh.NotExecuted, routing.OutcomeOf(err))
	}
	_, err := scan("-scan")
	requireDenied(err, "scan")
	for _, rules := range [][]any{{"+scan"}, {"-scan", "+cluster|nodes", "+cluster|countkeysinslot", "+cluster|getkeysinslot"}} {
		keys, err := scan(rules...)
		require.NoError(t, err, rules)
		require.Equal(t, []string{key}, keys, rules)
	}
	requireDenied(client.ScanType(within(t), 0, "app:*", 10, "string").Iterator().Err(), "scan")
}

func receive(ctx context.Context, sub *redis.PubSub) error {
	defer sub.Close()
	_, err := sub.Receive(ctx)
	return err
}
