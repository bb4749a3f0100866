//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
	"weak"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A webRequest imitates those of Fiber and fasthttp, whose strings point into a buffer that the next request overwrites.
type webRequest struct {
	buffer *[256 << 10]byte
	used   int
}

func (r *webRequest) bytes(s string) []byte {
	n := copy(r.buffer[r.used:], s)
	r.used += n
	return r.buffer[r.used-n : r.used : r.used]
}

func (r *webRequest) text(s string) string { return unsafe.String(&r.bytes(s)[0], len(s)) }

func (r *webRequest) texts(all ...string) (texts []string) {
	for _, s := range all {
		texts = append(texts, r.text(s))
	}
	return texts
}

// end overwrites the buffer. It reports whether anything still points into it.
func (r *webRequest) end() (isInUse bool) {
	copy(r.buffer[:], strings.Repeat("#", r.used))
	buffer := weak.Make(r.buffer)
	r.buffer = nil
	synctest.Wait()
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its objects for two cycles
	return buffer.Value() != nil
}

// A handler makes calls with the strings of its request.
type handler struct {
	*webRequest
	c      *harness.Cluster
	client *slotmesh.Client

	mu   sync.Mutex
	kept []any // what a service may keep after the request, such as subscriptions and the events of its Trace
}

func (h *handler) keep(v any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kept = append(h.kept, v)
}

func (h *handler) trace() *slotmesh.Trace {
	return &slotmesh.Trace{
		Redirect: func(e slotmesh.Redirect) { h.keep(e) }, Retry: func(e slotmesh.RetryEvent) { h.keep(e) },
		Slow: func(e slotmesh.Slow) { h.keep(e) }, Failed: func(e slotmesh.Slow) { h.keep(e) },
		CacheRead: func(e slotmesh.CacheRead) { h.keep(e) },
	}
}

// loadRow gets one row from a slow database, with a Loader whose key is the name in the ID.
func loadRow[ID comparable](ctx context.Context, h *handler, id ID, nameOf func(ID) string, loadTimeout time.Duration) error {
	l, err := slotmesh.NewLoader(h.client, slotmesh.LoaderOptions[ID, string]{
		Name: h.text("users"), Key: nameOf, TTL: time.Hour, LoadTimeout: loadTimeout, StaleTTL: loadTimeout,
		Codec: batch.StringCodec{}, Logger: slog.New(slog.DiscardHandler),
		Load: func(_ context.Context, ids []ID) (map[ID]string, error) {
			time.Sleep(2 * giveUpAfter)
			return map[ID]string{ids[0]: nameOf(ids[0])}, nil
		},
	})
	require.NoError(h.c.T, err)
	_, missed := l.Get(ctx, []ID{id})
	_, hit := l.Get(ctx, []ID{id})
	return errors.Join(missed, hit, l.Invalidate(ctx, id))
}

// competing runs `update` beside another caller of the same key. That one begins after the first conflict, and ends much later.
func competing(h *handler, update func(key string, during func()) error) error {
	client, attempts := h.client, 0
	return update(h.text("ann"), func() {
		switch attempts++; attempts {
		case 1:
			client.Set(h.c.Within(time.Second), "ann", "changed", 0)
		case 2:
			h.c.Callers.Go(func() { _ = update("ann", func() { time.Sleep(10 * time.Second) }) })
			synctest.Wait()
		}
	})
}

const giveUpAfter = 200 * time.Millisecond

type tenantID struct {
	tenant int
	names  [1]string
	any    any
}

func itself(name string) string { return name }

// The keys ann and bob are on different masters.
var callsOfHandlers = map[string]func(ctx context.Context, h *handler) error{
	"command": func(ctx context.Context, h *handler) error {
		return h.client.Do(ctx, h.text("hset"), h.text("ann"), h.text("field"), h.bytes("value")).Err()
	},
	"unknown command": func(ctx context.Context, h *handler) error {
		return h.client.Do(ctx, h.text("module.get"), h.text("ann")).Err()
	},
	"command that is not sent": func(ctx context.Context, h *handler) error {
		return h.client.Do(ctx, h.text("rename"), h.text("ann"), h.text("bob")).Err()
	},
	"command for all masters": func(ctx context.Context, h *handler) error {
		return h.client.Do(ctx, h.text("keys"), h.text("ann*")).Err()
	},
	"large value": func(ctx context.Context, h *handler) error {
		return h.client.Set(ctx, h.text("ann"), h.bytes(strings.Repeat("v", 200<<10)), 0).Err()
	},
	"cached read": func(ctx context.Context, h *handler) error {
		ctx = redis.WithCache(ctx)
		return errors.Join(h.client.HGet(ctx, h.text("ann"), h.text("field")).Err(), h.client.MGet(ctx, h.texts("ann", "bob")...).Err())
	},
	"hedged read": func(ctx context.Context, h *handler) error {
		ctx = slotmesh.WithReadFrom(ctx, slotmesh.PreferReplica)
		knowsUsualLatency := func() bool { // it is learned from a sample of the reads
			return slices.ContainsFunc(h.client.Stats().Nodes, func(n slotmesh.NodeStats) bool { return n.Latency.Count() >= 25 })
		}
		for i := 0; i%100 != 0 || !knowsUsualLatency(); i++ {
			if h.client.Get(ctx, "ann").Err() != redis.Nil {
				break
			}
		}
		h.c.PauseNodes(h.c.Faults.Replicas(h.client.SlotMap().Master(hashtag.Slot("ann")))...)
		err := h.client.Get(ctx, h.text("ann")).Err()
		if err == redis.Nil {
			require.Positive(h.c.T, h.client.Stats().HedgesWon)
		}
		return err
	},
	"blocking command": func(ctx context.Context, h *handler) error {
		return h.client.BLPop(ctx, time.Second, h.text("ann")).Err()
	},
	"keys in one slot": func(ctx context.Context, h *handler) error {
		return h.client.Do(ctx, h.text("del"), h.text("ann"), h.text("{ann}2")).Err()
	},
	"keys in several slots": func(ctx context.Context, h *handler) error {
		return h.client.Do(ctx, h.text("del"), h.text("ann"), h.text("bob")).Err()
	},
	"streams in several slots": func(ctx context.Context, h *handler) error {
		return h.client.XReadGroup(ctx, &redis.XReadGroupArgs{
			Group: h.text("group"), Consumer: h.text("consumer"), Streams: h.texts("ann", "bob", ">", ">"), Block: time.Second,
		}).Err()
	},
	"pipeline": func(ctx context.Context, h *handler) error {
		pipe := h.client.Pipeline()
		pipe.Do(ctx, h.text("incr"), h.text("ann"))
		pipe.MSet(ctx, h.text("ann"), h.bytes("1"), h.text("bob"), h.text("2"))
		_, err := pipe.Exec(ctx)
		return err
	},
	"transaction": func(ctx context.Context, h *handler) error {
		pipe := h.client.TxPipeline()
		pipe.Do(ctx, h.text("incr"), h.text("ann"))
		_, err := pipe.Exec(ctx)
		return err
	},
	"auto-pipeliner": func(ctx context.Context, h *handler) error {
		auto, err := h.client.AutoPipeline()
		require.NoError(h.c.T, err)
		return auto.Set(ctx, h.text("ann"), h.bytes("value"), 0).Err()
	},
	"asynchronous auto-pipeliner": func(ctx context.Context, h *handler) error {
		auto, err := h.client.AsyncAutoPipeline()
		require.NoError(h.c.T, err)
		return auto.Set(ctx, h.text("ann"), h.bytes("value"), 0).Err()
	},
	"bridge": func(ctx context.Context, h *handler) error {
		bridge := redis.NewClient(h.client.RedisOptions())
		h.c.T.Cleanup(func() { _ = bridge.Close() })
		return bridge.Set(ctx, h.text("ann"), h.bytes("value"), 0).Err()
	},
	"batch": func(ctx context.Context, h *handler) error {
		_, written := batch.MSet(ctx, h.client, []batch.Pair{{Key: h.text("ann"), Value: h.text("no JSON")}, {Key: h.text("bob"), Value: h.text("2")}})
		_, read := batch.MGetAs(ctx, h.client, batch.JSONCodec[int]{}, h.texts("ann", "bob"))
		_, done := batch.Do(ctx, h.client, []redis.Cmder{redis.NewCmd(ctx, h.text("incr"), h.text("bob"))})
		return errors.Join(written, read, done)
	},
	"batch of byte slices": func(ctx context.Context, h *handler) error {
		items := []batch.Item[[]byte]{{Key: "ann", Value: h.bytes(strings.Repeat("v", 100<<10))}, {Key: "bob", Value: h.bytes("2")}}
		_, written := batch.MSetAs(ctx, h.client, batch.BytesCodec{}, items)
		pool := batch.BytesCodec{Alloc: func(n int) []byte { return h.bytes(strings.Repeat("-", n)) }}
		_, read := batch.MGetAs(ctx, h.client, pool, h.texts("ann", "bob"))
		return errors.Join(written, read)
	},
	"script": func(ctx context.Context, h *handler) error {
		const source = "return redis.error_reply('ERR no stock')"
		sha, loaded := h.client.ScriptLoad(ctx, h.text(source)).Result()
		return errors.Join(loaded, h.client.Eval(ctx, h.text(source), h.texts("ann")).Err(), h.client.EvalSha(ctx, h.text(sha + "0")[:len(sha)], h.texts("ann")).Err())
	},
	"function": func(ctx context.Context, h *handler) error {
		loaded := h.client.FunctionLoad(ctx, h.text("#!lua name=shop\nredis.register_function('buy', function() return 1 end)")).Err()
		pipe := h.client.TxPipeline() // the client checks in advance that the master has the function
		pipe.FCall(ctx, h.text("buy"), h.texts("ann"))
		_, called := pipe.Exec(ctx)
		return errors.Join(loaded, called)
	},
	"scan": func(ctx context.Context, h *handler) error {
		h.keep(h.client.ScanAll(ctx, h.text("ann*"), slotmesh.WithKeyType(h.text("hash"))))
		return h.client.Scan(ctx, 0, h.text("ann*"), 1).Err()
	},
	"subscriptions": func(ctx context.Context, h *handler) error {
		h.keep(h.client.Subscribe(ctx, h.text("ann")))
		h.keep(h.client.PSubscribe(ctx, h.text("ann*")))
		h.keep(h.client.Messages(ctx, h.text("ann")))
		h.keep(h.client.SSubscribe(ctx, h.text("ann")))
		return h.client.Publish(ctx, h.text("ann"), h.bytes("message")).Err()
	},
	"Update": func(ctx context.Context, h *handler) error {
		client := h.client
		return competing(h, func(key string, during func()) error {
			_, err := slotmesh.Update(ctx, client, batch.StringCodec{}, key, 0, func(string, bool) (string, error) { during(); return "new", nil })
			return err
		})
	},
	"Watch": func(ctx context.Context, h *handler) error {
		client := h.client
		return client.Watch(ctx, func(*redis.Tx) error {
			h.c.Callers.Go(func() {
				_ = client.Watch(ctx, func(*redis.Tx) error { time.Sleep(10 * time.Second); return nil }, "ann")
			})
			synctest.Wait()
			return nil
		}, h.text("ann"))
	},
	"GetOrLoad": func(ctx context.Context, h *handler) error {
		_, err := h.client.GetOrLoad(ctx, h.text("ann"), time.Hour, func(context.Context) (string, error) {
			h.c.AnswerAll(clustertest.Selector{Command: "eval"}, "TRYAGAIN Multiple keys request during rehashing of slot") // the value is stored in the background
			return h.text("value"), nil
		})
		return err
	},
	"Loader": func(ctx context.Context, h *handler) error {
		return loadRow(ctx, h, h.text("ann"), itself, 0)
	},
	"Loader with LoadTimeout": func(ctx context.Context, h *handler) error {
		return loadRow(ctx, h, h.text("ann"), itself, time.Second)
	},
	"Loader that refreshes a hit": func(ctx context.Context, h *handler) error {
		h.client.Set(ctx, "ann", "row", 500*time.Millisecond)
		return loadRow(ctx, h, h.text("ann"), itself, time.Second)
	},
	"Loader with a struct as its ID": func(ctx context.Context, h *handler) error {
		id := tenantID{7, [1]string{h.text("ann")}, tenantID{any: h.text("bob")}}
		return loadRow(ctx, h, id, func(id tenantID) string { return id.names[0] }, time.Second)
	},
	"Loader with a pointer as its ID": func(ctx context.Context, h *handler) error {
		id := new(h.text("ann"))
		defer func() { *id = "ann" }() // the Loader cannot copy the ID, but must copy its key
		return loadRow(ctx, h, id, func(id *string) string { return *id }, 0)
	},
}

// Each of these prepares the cluster for a call, and returns the context of the call and a function that repairs the cluster.
var situationsOfHandlers = map[string]func(c *harness.Cluster) (context.Context, func()){
	"answered":  func(c *harness.Cluster) (context.Context, func()) { return c.Context(), func() {} },
	"cancelled": func(c *harness.Cluster) (context.Context, func()) { return cancelledSoon(c), func() {} },
	"cancelled while the nodes hang": func(c *harness.Cluster) (context.Context, func()) {
		return cancelledSoon(c), c.PauseNodes(c.Addrs()...)
	},
	"redirected": func(c *harness.Cluster) (context.Context, func()) {
		_, other, _ := c.OwnerAndOthers(hashtag.Slot("ann"))
		require.NoError(c.T, c.Migrate(c.Context(), hashtag.Slot("ann"), other))
		return c.Context(), func() {}
	},
	"retried": func(c *harness.Cluster) (context.Context, func()) {
		return c.Within(time.Second), c.AnswerAll(clustertest.Selector{Key: "ann"}, "CLUSTERDOWN The cluster is down").Remove
	},
	"denied": func(c *harness.Cluster) (context.Context, func()) {
		return c.Context(), c.AnswerAll(clustertest.Selector{Key: "ann"}, "NOPERM No permissions to access a key").Remove
	},
}

func cancelledSoon(c *harness.Cluster) context.Context {
	ctx, cancel := context.WithCancel(c.Context())
	time.AfterFunc(giveUpAfter, cancel)
	return ctx
}

func TestNothingThatOutlivesACallUsesItsCallersMemory(t *testing.T) {
	for name, call := range callsOfHandlers {
		t.Run(name, func(t *testing.T) {
			for situation, prepare := range situationsOfHandlers {
				t.Run(situation, func(t *testing.T) {
					harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) { requireNoUseOfRequest(c, prepare, call) })
				})
			}
		})
	}
}

func requireNoUseOfRequest(c *harness.Cluster, prepare func(*harness.Cluster) (context.Context, func()), call func(context.Context, *handler) error) {
	h := &handler{webRequest: &webRequest{buffer: new([256 << 10]byte)}, c: c}
	h.client = c.Connect(func(o *slotmesh.Options) {
		o.Trace, o.Hedge, o.Cache = h.trace(), 1, &slotmesh.CacheOptions{Prefixes: []string{"cached:"}}
	})
	c.SetLatency(time.Millisecond)
	c.OpenConnections(h.client)
	ctx, repair := prepare(c)

	err := call(ctx, h)
	text := fmt.Sprint(err)
	assert.False(c.T, h.end(), "the client, or an error, an event or a subscription of it, points into the request")
	repair()
	time.Sleep(time.Minute)

	assert.Equal(c.T, text, fmt.Sprint(err))
	assert.Empty(c.T, c.Requests("###"), "the nodes have got bytes of the next request")
	runtime.KeepAlive(h)
}
