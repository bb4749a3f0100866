//go:build integration

package harness

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
)

// IncrementScript adds one to the value of its key.
const IncrementScript = "return redis.call('incr', KEYS[1])"

// Increments lists the ways to increment a key. An increment is not idempotent, so the client must never execute one
// of these calls twice.
var Increments = map[string]func(ctx context.Context, client *slotmesh.Client, key string) error{
	"incr": func(ctx context.Context, client *slotmesh.Client, key string) error {
		return client.Incr(ctx, key).Err()
	},
	"eval": func(ctx context.Context, client *slotmesh.Client, key string) error {
		return client.Eval(ctx, IncrementScript, []string{key}).Err()
	},
	"pipeline": func(ctx context.Context, client *slotmesh.Client, key string) error {
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, key); return nil })
		return err
	},
	"transaction": func(ctx context.Context, client *slotmesh.Client, key string) error {
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, key); return nil })
		return err
	},
}
