//go:build integration

package client_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// The test checks which nodes receive reads while all nodes are up. ReadNearest has separate tests.
func TestReadsGoWhereOptionsAndContextsSay(t *testing.T) {
	for from, by := range map[routing.ReadFrom]role{
		routing.ReadMaster: byMasters, routing.ReadReplica: byReplicas, routing.PreferReplica: byReplicas, routing.PreferMaster: byMasters,
	} {
		t.Run(from.String(), func(t *testing.T) { both(t, readsOf(from, by)) })
	}
}

// readKinds lists the kinds of calls that read keys from all shards. Each entry also names the command that the nodes
// receive.
var readKinds = []struct {
	says, name string
	read       func(ctx context.Context, c *slotmesh.Client, keys []string) (values []any, err error)
}{
	{"single commands", "get", func(ctx context.Context, c *slotmesh.Client, keys []string) (values []any, err error) {
		for _, key := range keys {
			got, err := c.Get(ctx, key).Result()
			if values = append(values, got); err != nil {
				return nil, err
			}
		}
		return values, nil
	}},
	{"a pipeline", "get", func(ctx context.Context, c *slotmesh.Client, keys []string) (values []any, err error) {
		cmds, err := c.Pipelined(ctx, func(p redis.Pipeliner) error {
			for _, key := range keys {
				p.Get(ctx, key)
			}
			return nil
		})
		for _, cmd := range cmds {
			values = append(values, cmd.(*redis.StringCmd).Val())
		}
		return values, err
	}},
	{"MGET across slots", "mget", func(ctx context.Context, c *slotmesh.Client, keys []string) ([]any, error) {
		return c.MGet(ctx, keys...).Result()
	}},
	{"a batch", "mget", func(ctx context.Context, c *slotmesh.Client, keys []string) (values []any, err error) {
		got, err := batch.MGet(ctx, c, keys, batch.WithStrategy(batch.Pipelined))
		if err != nil {
			return nil, err
		}
		for _, v := range got.All() {
			values = append(values, v.Data)
		}
		return values, nil
	}},
	{"EVAL_RO", "eval_ro", func(ctx context.Context, c *slotmesh.Client, keys []string) (values []any, err error) {
		for _, key := range keys {
			got, err := c.EvalRO(ctx, "return redis.call('get', KEYS[1])", []string{key}).Result()
			if values = append(values, got); err != nil {
				return nil, err
			}
		}
		return values, nil
	}},
}

// readsOf returns a test that checks which nodes serve each kind of read. It sets ReadFrom in two ways: in the
// client's options, and in the context of the call.
func readsOf(from routing.ReadFrom, by role) func(c *cluster) {
	return func(c *cluster) {
		var keys []string
		for i := range c.Masters() {
			keys = append(keys, harness.KeyOn(i, "0"), harness.KeyOn(i, "1"))
		}
		ways := map[string]func() (*slotmesh.Client, context.Context){
			"options": func() (*slotmesh.Client, context.Context) { return c.connect(readingFrom(from)), c.T.Context() },
			"context": func() (*slotmesh.Client, context.Context) {
				return c.Client, slotmesh.WithReadFrom(c.T.Context(), from)
			},
		}
		for way, of := range ways {
			client, ctx := of()
			for _, kind := range readKinds {
				c.forget()
				values, err := kind.read(ctx, client, keys)
				require.NoError(c.T, err, "%s by %s", kind.says, way)
				require.Equal(c.T, keys, texts(values), "%s by %s", kind.says, way)
				c.requireOnly(by, kind.name)
			}
			require.Zero(c.T, client.Stats().Moved)
		}
	}
}

func texts(values []any) (list []string) {
	for _, v := range values {
		list = append(list, fmt.Sprint(v))
	}
	return list
}

// A transaction can contain writes. The client therefore sends every transaction to a master, even one that
// contains only reads.
func TestCommandsThatMayWriteGoToMasters(t *testing.T) { both(t, writeWithReadReplica) }

func writeWithReadReplica(c *cluster) {
	client := c.connect(readingFrom(routing.ReadReplica))
	ctx := c.T.Context()
	key, list := harness.KeyOn(0, "0"), harness.KeyOn(0, "list")
	c.forget()
	require.NoError(c.T, client.Set(ctx, key, key, 0).Err())
	require.NoError(c.T, client.Incr(slotmesh.Idempotent(ctx), harness.KeyOn(0, "n")).Err())
	require.NoError(c.T, client.Eval(ctx, "return redis.call('get', KEYS[1])", []string{key}).Err())
	require.NoError(c.T, client.RPush(ctx, list, "x").Err())
	require.NoError(c.T, client.BLPop(ctx, 0, list).Err())
	_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Get(ctx, key)
		p.StrLen(ctx, key)
		return nil
	})
	require.NoError(c.T, err)
	require.NoError(c.T, client.MSet(ctx, harness.KeyOn(0, "1"), harness.KeyOn(0, "1"), harness.KeyOn(1, "1"), harness.KeyOn(1, "1")).Err())
	_, err = batch.MSet(ctx, client, []batch.Pair{{Key: harness.KeyOn(0, "2"), Value: harness.KeyOn(0, "2")}, {Key: harness.KeyOn(1, "2"), Value: harness.KeyOn(1, "2")}})
	require.NoError(c.T, err)
	cmds, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.Get(ctx, harness.KeyOn(1, "0"))
		p.Append(ctx, harness.KeyOn(1, "log"), "x")
		return nil
	})
	require.NoError(c.T, err)
	require.Equal(c.T, harness.KeyOn(1, "0"), cmds[0].(*redis.StringCmd).Val())
	require.Zero(c.T, client.Stats().Moved, "replicas answer writes with MOVED")
	c.requireOnly(byMasters, "exec")
	c.requireOnly(byMasters, "eval")
}

func TestContextsOverrideOptions(t *testing.T) { both(t, readWithContexts) }

func readWithContexts(c *cluster) {
	client := c.connect(readingFrom(routing.ReadReplica))
	ctx := c.T.Context()
	c.forget()
	require.NoError(c.T, client.Get(slotmesh.WithReadFrom(ctx, routing.ReadMaster), harness.KeyOn(0, "0")).Err())
	c.requireOnly(byMasters, "get")
	c.forget()
	require.NoError(c.T, client.Get(slotmesh.WithReadFrom(ctx, 200), harness.KeyOn(0, "0")).Err(), "an invalid value is ignored")
	c.requireOnly(byReplicas, "get")
	inner := slotmesh.WithReadFrom(slotmesh.WithReadFrom(ctx, routing.ReadMaster), routing.PreferReplica)
	c.forget()
	require.NoError(c.T, client.Get(inner, harness.KeyOn(0, "0")).Err())
	c.requireOnly(byReplicas, "get")
}

// A command without keys must go to a master, even when hedging is on. The test makes many calls, because the client
// starts hedging only after it has measured the latencies of the nodes.
func TestCommandsWithoutKeysGoToMasters(t *testing.T) { both(t, readWithoutKeys) }

func readWithoutKeys(c *cluster) {
	for _, from := range []routing.ReadFrom{routing.PreferReplica, routing.ReadNearest} {
		client := c.connect(readingFrom(from), func(o *slotmesh.Options) { o.Hedge = 1 })
		c.forget()
		for range 1100 {
			require.NoError(c.T, client.EvalRO(c.T.Context(), "return 1", nil).Err())
		}
		c.requireOnly(byMasters, "eval_ro")
	}
}
