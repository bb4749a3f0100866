package cache

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/marks"
)

// maxAgeUsed becomes true when the process first calls WithMaxAge. While it is false, no context can contain a maximum
// age, so reads save the cost of calling ctx.Value.
var maxAgeUsed atomic.Bool

// WithMaxAge returns a context whose reads use only entries that are younger than d.
func WithMaxAge(ctx context.Context, d time.Duration) context.Context {
	if !maxAgeUsed.Load() {
		maxAgeUsed.Store(true)
	}
	return marks.With(ctx, func(m *marks.Marks) { m.MaxAge = cmp.Or(d, -1) })
}

// markKey is the context key that redis.WithCache and redis.WithoutCache use. The other two variables are the values
// that these functions store under that key. go-redis exports neither the key nor the values, so LearnMarks sets them.
var (
	markKey, withCache, withoutCache any
	learning                         sync.Once
)

// LearnMarks reports whether this package can recognize the contexts of redis.WithCache and redis.WithoutCache. If not, the cache
// must not be used. Its first call looks for their key among the candidates, which go-redis asks a context for.
func LearnMarks(candidates func() []any) bool {
	learning.Do(func() {
		with, without := redis.WithCache(context.Background()), redis.WithoutCache(context.Background())
		for _, key := range candidates() {
			if a, b := with.Value(key), without.Value(key); a != nil && b != nil && a != b {
				markKey, withCache, withoutCache = key, a, b
			}
		}
	})
	return markKey != nil
}
