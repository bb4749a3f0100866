//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A document marshals itself, and counts how often.
type document struct {
	text  string
	calls int
	into  *[]byte // if set, the result uses this buffer
	err   error
}

func (d *document) MarshalBinary() ([]byte, error) {
	d.calls++
	if d.into == nil {
		return []byte(d.text), d.err
	}
	*d.into = append((*d.into)[:0], d.text...)
	return *d.into, d.err
}

func TestEachKindOfCallMarshalsAValueOnce(t *testing.T) {
	harness.Config{Client: func(o *slotmesh.Options) { o.Cache = new(slotmesh.CacheOptions) }}.Embedded(t, func(c *harness.Cluster) {
		client, ctx, key, other := c.Client, c.Context(), harness.KeyOn(0, "k"), harness.KeyOn(1, "k")
		pipelined := func(run func(context.Context, func(redis.Pipeliner) error) ([]redis.Cmder, error), v any, wait bool) error {
			_, err := run(ctx, func(p redis.Pipeliner) error {
				p.Set(ctx, key, v, 0)
				p.Get(ctx, key)
				if wait {
					p.Do(ctx, "wait", 0, 1)
				}
				return nil
			})
			return err
		}
		writes := map[string]func(v any) error{
			"command":       func(v any) error { return client.Set(ctx, key, v, 0).Err() },
			"split MSETEX":  func(v any) error { return client.Do(ctx, "msetex", 2, key, v, other, 1).Err() },
			"split command": func(v any) error { return client.MSet(ctx, key, v, other, 1).Err() },
			"script": func(v any) error {
				return client.Eval(ctx, "return redis.call('set', KEYS[1], ARGV[1])", []string{key}, v).Err()
			},
			"raw reply":      func(v any) error { return client.DoRaw(ctx, "set", key, v).Err() },
			"pipeline":       func(v any) error { return pipelined(client.Pipelined, v, false) },
			"pipeline, WAIT": func(v any) error { return pipelined(client.Pipelined, v, true) },
			"transaction":    func(v any) error { return pipelined(client.TxPipelined, v, false) },
			"command in Watch": func(v any) error {
				return client.Watch(ctx, func(tx *redis.Tx) error { return tx.Set(ctx, key, v, 0).Err() }, key)
			},
			"transaction in Watch": func(v any) error {
				return client.Watch(ctx, func(tx *redis.Tx) error { return pipelined(tx.TxPipelined, v, false) }, key)
			},
			"batch": func(v any) error {
				_, err := batch.Do(ctx, client, []redis.Cmder{redis.NewStatusCmd(ctx, "set", key, v)})
				return err
			},
			"redirected": func(v any) error {
				_, to, _ := c.OwnerAndOthers(harness.SlotOn(0))
				c.MoveSlot(harness.SlotOn(0), to)
				return client.Set(ctx, key, v, 0).Err()
			},
		}
		for _, size := range []int{1, 100_000} { // the large value is sent without a copy
			for name, write := range writes {
				d := &document{text: name + strings.Repeat("x", size)}
				require.NoError(c.T, write(d), name)
				assert.Equal(c.T, 1, d.calls, name)
				assert.True(c.T, d.text == c.Value(key), name)
				require.NoError(c.T, client.Get(ctx, key).Err()) // learns of the move
			}
		}

		for range 2 { // so the server counts fewer receivers than there are
			sub := client.Subscribe(ctx, "news")
			defer sub.Close()
			_, err := sub.Receive(ctx)
			require.NoError(c.T, err)
		}
		for name, call := range map[string]func(v any) redis.Cmder{
			"publish":     func(v any) redis.Cmder { return client.Publish(ctx, "news", v) },
			"cached read": func(v any) redis.Cmder { return client.SIsMember(ctx, "set", v) },
			"error reply": func(v any) redis.Cmder { return client.LPush(ctx, key, v) },
		} {
			d := &document{text: name}
			cmd := call(d)
			assert.Equal(c.T, name == "error reply", cmd.Err() != nil, name)
			assert.Equal(c.T, 1, d.calls, name)
			assert.Same(c.T, d, cmd.Args()[2], "the command keeps the caller's argument")
		}
	})
}

func TestValuesOfAPipelineMayShareTheirBuffer(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, p, shared := c.Context(), c.Client.Pipeline(), new([]byte)
		for _, key := range []string{"a", "b", "c"} {
			p.Set(ctx, key, &document{text: key, into: shared}, 0)
		}
		bad := &document{err: errors.New("no encoding")}
		p.Set(ctx, "d", bad, 0)
		_, err := p.Exec(ctx)
		require.ErrorIs(c.T, err, bad.err)
		require.ErrorIs(c.T, err, routing.ErrArguments)
		require.Equal(c.T, 1, bad.calls)
		require.Equal(c.T, []any{"a", "b", "c", nil}, c.Client.MGet(ctx, "a", "b", "c", "d").Val())
	})
}

func TestSetOfAMarshaledValueNeedsLittleMoreMemoryThanWithGoRedis(t *testing.T) {
	ctx, addrs := t.Context(), realcluster.Start(t, realcluster.Config{}).Addrs()
	ours := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	defer ours.Close()
	theirs := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	defer theirs.Close()
	for _, size := range []int{10, 1000, 20_000, 1 << 20} {
		d := &document{text: strings.Repeat("v", size)}
		_, got := leastMemory(t, func() error { return ours.Set(ctx, "k", d, 0).Err() })
		_, floor := leastMemory(t, func() error { return theirs.Set(ctx, "k", d, 0).Err() })
		t.Logf("value of %d bytes: %d bytes, with go-redis %d", size, got, floor)
		assert.LessOrEqual(t, float64(got), 1.1*float64(floor), fmt.Sprint(size, " bytes"))
	}
}
