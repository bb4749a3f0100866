package security

import (
	"context"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/realcluster"
	"github.com/slotmesh/slotmesh/routing"
)

const password = "a secret password"

// Besides the application's own commands, the client needs permission only for CLUSTER SLOTS. A scan needs a
// few more CLUSTER commands.
func TestMissingPermissionNamesUserCommandAndNode(t *testing.T) {
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{})
	for _, addr := range c.Addrs() {
		_, err := c.Do(within(t), addr, "ACL", "SETUSER", "app", "on", ">"+password, "~app:*", "&app:*",
			"+get", "+set", "+multi", "+exec", "+watch", "+unwatch", "+cluster|slots")
		require.NoError(t, err)
	}
	client, err := slotmesh.New(within(t), slotmesh.Options{
		Addrs: c.Masters()[:1], CredentialsProvider: func() (string, string) { return "app", password },
	})
	require.NoError(t, err)
	defer client.Close()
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

	for _, addr := range c.Addrs() {
		_, err := c.Do(ctx, addr, "ACL", "SETUSER", "app", "+cluster|nodes", "+cluster|countkeysinslot", "+cluster|getkeysinslot")
		require.NoError(t, err)
	}
	var found []string
	for key, err := range client.ScanAll(ctx, "app:*") {
		require.NoError(t, err)
		found = append(found, key)
	}
	require.Equal(t, []string{key}, found)

	t.Run("scan", func(t *testing.T) { testScanPermissions(t, c, client) })
}

// The client does not send SCAN, but emulates it with other commands. If the ACL forbids one of them, the error must
// name both the forbidden command and SCAN.
func testScanPermissions(t *testing.T, c *realcluster.Cluster, client *slotmesh.Client) {
	setUser := func(t *testing.T, rule string) {
		for _, addr := range c.Addrs() {
			_, err := c.Do(within(t), addr, "ACL", "SETUSER", "app", rule)
			require.NoError(t, err)
		}
	}
	for _, missing := range []string{"type", "cluster|nodes", "cluster|countkeysinslot", "cluster|getkeysinslot", "multi", "exec"} {
		t.Run(missing, func(t *testing.T) {
			setUser(t, "-"+missing)
			defer setUser(t, "+"+missing)
			errs := []error{client.ScanType(within(t), 0, "*", 10, "string").Err()}
			if missing != "type" {
				for _, err := range client.ScanAll(within(t), "*") {
					errs = append(errs, err)
				}
				require.Len(t, errs, 2)
			}
			for _, err := range errs {
				t.Log(err)
				require.ErrorContains(t, err, "'"+missing+"'")
				require.Regexp(t, `\bscan at 127\.0\.0\.1:\d+, user "app"`, err.Error())
				require.NotContains(t, err.Error(), password)
				require.Equal(t, missing != "exec", redis.IsPermissionError(err))
				require.Equal(t, missing == "exec", redis.IsExecAbortError(err), "servers refuse EXEC with EXECABORT")
				require.Equal(t, slotmesh.NotExecuted, routing.OutcomeOf(err))
			}
		})
	}
}

func receive(ctx context.Context, sub *redis.PubSub) error {
	defer sub.Close()
	_, err := sub.Receive(ctx)
	return err
}
