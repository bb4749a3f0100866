package cache

import (
	"cmp"
	"context"
	"reflect"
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
// that these functions store under that key. go-redis exports neither the key nor the values.
var (
	markKey      = keyOf(redis.WithoutCache(context.Background()))
	withCache    = redis.WithCache(context.Background()).Value(markKey)
	withoutCache = redis.WithoutCache(context.Background()).Value(markKey)
)

// ReadsMarks reports whether this package can recognize contexts created by redis.WithCache and redis.WithoutCache. It
// relies on go-redis internals, which a later version may change. If ReadsMarks returns false, the cache must not be
// used.
func ReadsMarks() bool { return withCache != nil && withoutCache != nil && withCache != withoutCache }

// keyOf uses reflection to find the key of a context that was created by context.WithValue. It can find only a key
// that is the zero value of its type, such as an empty struct. For any other key, it returns nil.
func keyOf(ctx context.Context) any {
	v := reflect.Indirect(reflect.ValueOf(ctx))
	if v.Kind() != reflect.Struct {
		return nil
	}
	for _, field := range v.Fields() {
		if field.Kind() != reflect.Interface || field.IsNil() {
			continue
		}
		if key := reflect.Zero(field.Elem().Type()).Interface(); ctx.Value(key) != nil {
			return key
		}
	}
	return nil
}
