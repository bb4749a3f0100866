package decode

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"
)

// ContextKeys returns the keys that go-redis looks up in the context of a command and of a pipeline.
func ContextKeys() []any {
	client := redis.NewClient(OfflineOptions(func() (net.Conn, error) { return nil, net.ErrClosed }))
	_ = client.Close() // so that the calls fail before they dial
	ctx := &keyRecorder{Context: context.Background()}
	client.Get(ctx, "key")
	_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { return p.Get(ctx, "key").Err() })
	ctx.mu.Lock()
	defer ctx.mu.Unlock()
	return slices.Clone(ctx.keys)
}

// A keyRecorder is a context that notes the keys that it is asked for.
type keyRecorder struct {
	context.Context
	mu   sync.Mutex
	keys []any
}

func (r *keyRecorder) Value(key any) any {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys = append(r.keys, key)
	return nil
}
