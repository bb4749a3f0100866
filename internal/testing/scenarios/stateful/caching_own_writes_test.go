//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/shared/private"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// ownWrites lists the ways in which a client can write a key. The key must contain a hash tag.
var ownWrites = map[string]func(ctx context.Context, c *slotmesh.Client, key, value string) error{
	"set": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		return c.Set(ctx, key, value, 0).Err()
	},
	"do": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		return c.Do(ctx, "SET", []byte(key), &value).Err()
	},
	"mset": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		return c.MSet(ctx, "a", 1, "b", 2, "c", 3, key, value).Err()
	},
	"batch": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		_, err := batch.MSet(ctx, c, []batch.Pair{{Key: "a", Value: "1"}, {Key: key, Value: value}})
		return err
	},
	"pipeline": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error { p.Ping(ctx); return p.Set(ctx, key, value, 0).Err() })
		return err
	},
	"transaction": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, key, value, 0).Err() })
		return err
	},
	"script": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		return c.Eval(ctx, "return redis.call('set', KEYS[1], ARGV[1])", []string{key}, value).Err()
	},
	"script with an undeclared key": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		return c.Eval(ctx, "return redis.call('set', ARGV[1], ARGV[2])", []string{key + "2"}, key, value).Err()
	},
	"rename": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		return errors.Join(c.Set(ctx, key+"2", value, 0).Err(), c.Rename(ctx, key+"2", key).Err())
	},
	"watch": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		return c.Watch(ctx, func(tx *redis.Tx) error { return setInTransaction(ctx, tx, key, value) }, key)
	},
	"node client": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		node, err := c.MasterForKey(ctx, key)
		if err != nil {
			return err
		}
		return node.Set(ctx, key, value, 0).Err()
	},
	"watch of a node client": func(ctx context.Context, c *slotmesh.Client, key, value string) error {
		node, err := c.MasterForKey(ctx, key)
		if err != nil {
			return err
		}
		return node.Watch(ctx, func(tx *redis.Tx) error { return setInTransaction(ctx, tx, key, value) }, key)
	},
}

func setInTransaction(ctx context.Context, tx *redis.Tx, key, value string) error {
	_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, key, value, 0).Err() })
	return err
}

func TestReadSeesOwnWriteBeforeItsInvalidation(t *testing.T) {
	everywhere(t, func(f *fixture) {
		for round := range 2 {
			for name, write := range ownWrites {
				f.warm("{t}k")
				f.wire.delayNext(20 * time.Millisecond)
				value := fmt.Sprint(name, round)
				require.NoError(f.T, write(f.ctx, f.cached, "{t}k", value), name)
				require.Equal(f.T, value, f.get("{t}k"))
			}
			f.cached.AddHook(new(countingHook))
		}
		f.wire.delayNext(20 * time.Millisecond)
		require.NoError(f.T, f.cached.FlushAll(f.ctx).Err())
		require.Equal(f.T, missing, f.get("{t}k"))
	})
}

// The client writes a key and reads it back. The write causes an invalidation, which arrives while the read is in
// flight. This invalidation is about the old value, so it must not stop the client from caching the new value.
func TestOwnWriteCostsOneMiss(t *testing.T) {
	embedded(t, func(f *fixture) {
		f.cache("{t}k", "{t}neighbour")
		for name, write := range ownWrites {
			f.wire.delayNext(20 * time.Millisecond)
			require.NoError(f.T, write(f.ctx, f.cached, "{t}k", name))
			require.Equal(f.T, []bool{false, true, true}, []bool{f.hits("{t}k"), f.hits("{t}k"), f.hits("{t}neighbour")}, name)
		}
	})
}

func TestReplyFromBeforeOwnWriteIsNotShared(t *testing.T) {
	for name, write := range ownWrites {
		embedded(t, func(f *fixture) {
			f.cache("{t}other")
			f.set("{t}k", "old")
			f.wire.delayNext(50 * time.Millisecond)
			f.set("{t}other", "holds up the connection")
			allowed := []string{"old"}
			switch name {
			case "script", "script with an undeclared key", "watch of a node client":
				// The cache does not know which key these writes change. The reads below may return the new value too.
				allowed = append(allowed, name)
			}
			for range 5 { // these calls begin before the write, and share one reply
				f.Callers.Go(func() { assert.Contains(f.T, allowed, f.get("{t}k")) })
			}
			pass(time.Millisecond)
			f.wire.delayNext(20 * time.Millisecond)
			require.NoError(f.T, write(f.ctx, f.cached, "{t}k", name))
			require.Equal(f.T, name, f.get("{t}k"))
		})
	}
}

func TestWriteWithUnknownOutcomeEvicts(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Dialer = c.Network.Dial
		f := newFixture(c)
		f.cache("k")
		f.OpenConnections(f.cached)
		f.wire.delayNext(50 * time.Millisecond)
		f.Network.CutBeforeReply("newer")
		harness.RequireUnknown(f.T, f.cached.Set(f.ctx, "k", "newer", 0).Err())
		require.Equal(f.T, "newer", f.get("k"))
	})
}

func TestOwnSwapDBDropsAllEntries(t *testing.T) {
	embedded(t, func(f *fixture) {
		f.cache("k")
		router := f.cached.Router()
		private.Of(router).Invalidate(router, redis.NewCmd(f.ctx, "swapdb", 0, 1))
		pass(time.Second)
		require.False(f.T, f.hits("k"))
	})
}
