package loader

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
)

// An alias says which key in Redis a key of a caller stands for. A hook can put the tenant of the context before each key, so
// calls share work only if their keys and their aliases are equal. The zero value means that the key is sent unchanged, as with
// no hooks or with hooks that only trace.
type alias struct {
	changed bool
	sent    string  // the changed key
	private *origin // set if the call shares nothing, because its key did not pass the last hook
}

// An origin stands for one call.
type origin struct{ ctx context.Context }

// aliases finds the aliases of one call, from the commands that it sends anyway. It is nil if the client has no hooks. Only the
// goroutine of the caller uses it.
type aliases struct {
	origin *origin
	cache  *Cache
	keys   *dispatch.HookedKeys
	sent   map[string]string // from keys, after the first call of the method `of`
}

// followKeys returns the context for the GET, MGET or DEL from which a call learns its aliases.
func (c *Cache) followKeys(ctx context.Context) (context.Context, *aliases) {
	if dispatch.SenderOf(c.client).Hooks() == nil {
		return ctx, nil
	}
	followed, keys := dispatch.FollowKeys(ctx)
	return followed, &aliases{origin: &origin{ctx}, cache: c, keys: keys}
}

// of returns the alias of a key, whose command must have ended.
func (a *aliases) of(key string) alias {
	if a == nil {
		return alias{}
	}
	if a.sent == nil {
		a.sent = a.keys.Sent()
	}
	switch sent, known := a.sent[key]; {
	case known && sent != key:
		a.cache.group.hooksChangeKeys.Store(true)
		return alias{changed: true, sent: sent}
	case known:
		return alias{}
	default: // earlier calls prove nothing: this one may be the first with a tenant
		return alias{private: a.origin}
	}
}

// withValuesOf returns a context that ends with ctx, for work in the background. If there is an origin, the context also has the values
// of that call, so that the hooks change its keys in the same way. If ctx has marks, they hide all those of the origin.
func withValuesOf(ctx context.Context, o *origin) context.Context {
	if o == nil {
		return ctx
	}
	return joinedContext{ctx, context.WithoutCancel(o.ctx)}
}

// A joinedContext also has the values of a second context.
type joinedContext struct {
	context.Context
	second context.Context
}

func (j joinedContext) Value(key any) any {
	if value := j.Context.Value(key); value != nil {
		return value
	}
	return j.second.Value(key)
}

// An unhookedClient sends keys that the hooks have already changed.
type unhookedClient struct {
	dispatch.Port
	dispatch.Sender
}

func newUnhookedClient(client Client) batch.Executor {
	u := &unhookedClient{Sender: dispatch.SenderOf(client)}
	u.Port = dispatch.NewPort(u)
	return u
}

func (*unhookedClient) Hooks() redis.ProcessPipelineHook { return nil }
