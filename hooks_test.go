package slotmesh_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/routing"
)

// eachCommand is a hook that shows each command to a function before it is sent.
type eachCommand func(redis.Cmder)

func (eachCommand) DialHook(next redis.DialHook) redis.DialHook { return next }

func (see eachCommand) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		see(cmd)
		return next(ctx, cmd)
	}
}

func (see eachCommand) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			see(cmd)
		}
		return next(ctx, cmds)
	}
}

// renameKeys returns a hook that replaces each key, and the pattern of SCAN.
func renameKeys(rename func(key any) any) eachCommand {
	return func(cmd redis.Cmder) {
		args := cmd.Args()
		keys, _ := routing.Keys(args)
		if cmd.Name() == "scan" {
			keys = []int{3}
		}
		for _, at := range keys {
			args[at] = rename(args[at])
		}
	}
}

// likeGoRedis returns a hook that compares the types of each command and its arguments with those of go-redis's methods.
func likeGoRedis(t *testing.T) eachCommand {
	ctx, p := t.Context(), redis.NewClient(&redis.Options{Addr: "127.0.0.1:0"})
	t.Cleanup(func() { _ = p.Close() })
	q, built := p.Pipeline(), make(map[any]reflect.Type)
	for _, cmd := range []redis.Cmder{
		q.Get(ctx, ""), q.MGet(ctx), q.Set(ctx, "", "", 0), q.MSet(ctx), q.Del(ctx), q.Unlink(ctx), q.Exists(ctx), q.Touch(ctx),
		q.HMGet(ctx, ""), q.JSONMGet(ctx, ""), q.JSONMSetArgs(ctx, nil), q.Eval(ctx, "", nil), q.EvalSha(ctx, "", nil), q.PTTL(ctx, ""),
		q.Incr(ctx, ""), q.Scan(ctx, 0, "", 0), q.XAdd(ctx, &redis.XAddArgs{}), q.XRead(ctx, &redis.XReadArgs{}),
		redis.NewStatusCmd(ctx, "multi"), redis.NewSliceCmd(ctx, "exec"),
	} {
		built[cmd.Args()[0]] = reflect.TypeOf(cmd)
	}
	return func(cmd redis.Cmder) {
		assert.Equal(t, built[cmd.Args()[0]], reflect.TypeOf(cmd), cmd.Name())
		for _, arg := range cmd.Args() {
			assert.NotEqual(t, reflect.Pointer, reflect.ValueOf(arg).Kind(), cmd.Name())
		}
	}
}

// jsonAsStrings stands in for the JSON module. A document is a string, and paths are ignored.
var jsonAsStrings = map[string]clustertest.CustomCommand{
	"json.mget": {Keys: 1, ReadOnly: true, Run: func(args []string, call func(...any) (any, error)) (any, error) {
		mget := []any{"mget"}
		for _, key := range args[:len(args)-1] {
			mget = append(mget, key)
		}
		return call(mget...)
	}},
	"json.mset": {Keys: 1, Run: func(args []string, call func(...any) (any, error)) (any, error) {
		mset := []any{"mset"}
		for doc := range slices.Chunk(args, 3) {
			mset = append(mset, doc[0], doc[2])
		}
		return call(mset...)
	}},
}

// A hookedProgram uses three keys, of which the first two have a value. It returns its results, without the keys.
type hookedProgram func(ctx context.Context, c *slotmesh.Client, keys []string) any

func pairsOf(keys []string) (pairs []batch.Pair) {
	for i, key := range keys {
		pairs = append(pairs, batch.Pair{Key: key, Value: fmt.Sprint("new", i)})
	}
	return pairs
}

func counted(r *batch.Results, err error) any { return []any{r.Count(), err} }

func found[V any](values interface {
	Len() int
	At(int) (V, bool)
}, err error) any {
	all := []any{err}
	for i := range values.Len() {
		value, ok := values.At(i)
		all = append(all, value, ok)
	}
	return all
}

func newLoader(c *slotmesh.Client, keys []string, change func(*slotmesh.LoaderOptions[int, string])) *slotmesh.Loader[int, string] {
	var loads atomic.Int32
	opts := slotmesh.LoaderOptions[int, string]{
		Key: func(id int) string { return keys[id] }, TTL: time.Minute, Jitter: -1, Codec: batch.StringCodec{},
		Load: func(_ context.Context, ids []int) (map[int]string, error) {
			time.Sleep(time.Second) // so that the locks are renewed
			return map[int]string{0: "row", 2: fmt.Sprint("load", loads.Add(1))}, nil
		},
	}
	change(&opts)
	loader, err := slotmesh.NewLoader(c, opts)
	if err != nil {
		panic(err)
	}
	return loader
}

func useLoader(change func(*slotmesh.LoaderOptions[int, string])) hookedProgram {
	return func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		loader := newLoader(c, keys, change)
		var all []any
		get := func() {
			values, err := loader.GetMap(ctx, []int{0, 1, 2})
			all = append(all, values, err)
		}
		get()
		all = append(all, loader.Invalidate(ctx, 0, 1))
		get()
		time.Sleep(70 * time.Second) // the values expire, or become stale
		get()
		time.Sleep(10 * time.Second)
		get()
		return all
	}
}

var hookedPrograms = map[string]hookedProgram{
	"MGet": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return found[string](batch.MGet(ctx, c, keys))
	},
	"MGet in rounds": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return found[string](batch.MGet(ctx, c, keys, batch.WithLimits(batch.Limits{Keys: 1})))
	},
	"MGetAs": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return found[string](batch.MGetAs(ctx, c, batch.StringCodec{}, keys))
	},
	"HMGetAs": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		type row struct {
			Name string `redis:"name"`
		}
		c.Eval(ctx, `return redis.call('hset', KEYS[1], 'name', 'tea')`, keys[2:])
		return found[row](batch.HMGetAs[row](ctx, c, keys[2:]))
	},
	"JSONMGet": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return found[string](batch.JSONMGet(ctx, c, keys, "$"))
	},
	"JSONMSet": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.JSONMSet(ctx, c, []batch.Document{{Key: keys[0], Path: "$", JSON: "1"}, {Key: keys[2], Path: "$", JSON: "2"}}))
	},
	"MSet": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.MSet(ctx, c, pairsOf(keys)))
	},
	"MSet of one key": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.MSet(ctx, c, pairsOf(keys[:1])))
	},
	"MSetEx": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.MSetEx(ctx, c, pairsOf(keys), time.Hour))
	},
	"MSetAs": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		items := []batch.Item[int]{{Key: keys[0], Value: 1, TTL: time.Hour}, {Key: keys[2], Value: 2}}
		return counted(batch.MSetAs(ctx, c, batch.JSONCodec[int]{}, items))
	},
	"Del": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.Del(ctx, c, keys))
	},
	"Unlink": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.Unlink(ctx, c, keys))
	},
	"Exists": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.Exists(ctx, c, keys))
	},
	"Touch": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.Touch(ctx, c, keys))
	},
	"Do": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return counted(batch.Do(ctx, c, []redis.Cmder{redis.NewIntCmd(ctx, "del", keys[0]), redis.NewIntCmd(ctx, "incr", keys[2])}))
	},
	"MGetSeq": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		var values []batch.Value
		for _, value := range batch.MGetSeq(ctx, c, slices.Values(keys), batch.WithWindow(2)) {
			values = append(values, value)
		}
		return values
	},
	"MSetSeq": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return slices.Collect(maps.Values(maps.Collect(batch.MSetSeq(ctx, c, slices.Values(pairsOf(keys)), batch.WithWindow(2)))))
	},
	"UnlinkSeq": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		return slices.Collect(maps.Values(maps.Collect(batch.UnlinkSeq(ctx, c, slices.Values(keys), batch.WithWindow(2)))))
	},
	"Loader":               useLoader(func(*slotmesh.LoaderOptions[int, string]) {}),
	"Loader with StaleTTL": useLoader(func(o *slotmesh.LoaderOptions[int, string]) { o.StaleTTL, o.LoadTimeout = time.Hour, time.Minute }),
	"GetOrLoad": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		value, err := c.GetOrLoad(ctx, keys[2], time.Hour, func(context.Context) (string, error) { return "row", nil })
		return []any{value, err}
	},
	"Update": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		var all []any
		for i, key := range keys {
			value, err := slotmesh.Update(ctx, c, batch.StringCodec{}, key, time.Hour, func(old string, _ bool) (string, error) {
				if i == 1 {
					return "", slotmesh.DeleteKey
				}
				return old + "+", nil
			})
			all = append(all, value, err)
		}
		return all
	},
	"Scan": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		var all []string
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			var page []string
			page, cursor = c.Scan(ctx, cursor, keys[0]+"*", 10).Val()
			all = append(all, page...)
		}
		return all
	},
	"XRead": func(ctx context.Context, c *slotmesh.Client, keys []string) any {
		streams := []string{keys[0] + "-stream", keys[1] + "-stream"}
		time.AfterFunc(time.Second, func() { c.XAdd(ctx, &redis.XAddArgs{Stream: streams[1], ID: "1-1", Values: []string{"f", "v"}}) })
		read, err := c.XRead(ctx, &redis.XReadArgs{Streams: append(streams, "$", "$"), Block: time.Minute}).Result()
		return []any{read, err}
	},
}

// runBesideAnotherTenant runs a program on a cluster that has its keys with and without the prefix "app:". It returns the
// results, and what the servers then have.
func runBesideAnotherTenant(t *testing.T, program hookedProgram, names []string, rename func(any) any) (results any, stored map[string]string) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), clustertest.Start(t, clustertest.Config{InMemory: true, Commands: jsonAsStrings})
		plain, client := cluster.Client(t), cluster.Client(t)
		require.NoError(t, client.Ready(ctx))
		require.NoError(t, plain.MSet(ctx, names[0], "other", names[2], "other", "app:"+names[0], "own0", "app:"+names[1], "own1").Err())
		keys := slices.Clone(names)
		if rename != nil {
			client.AddHook(likeGoRedis(t))
			client.AddHook(renameKeys(rename))
		} else {
			for i := range keys {
				keys[i] = "app:" + keys[i]
			}
		}
		results, stored = program(ctx, client, keys), make(map[string]string)
		for key, err := range plain.ScanAll(ctx, "") {
			require.NoError(t, err)
			stored[key] = fmt.Sprint(plain.Type(ctx, key).Val(), " ", plain.Get(ctx, key).Val(), " expires: ", plain.TTL(ctx, key).Val() > 0)
		}
	})
	return results, stored
}

// The judge is the same program without a hook, whose keys already have the prefix.
func TestHookThatAddsAPrefixChangesOnlyTheKeys(t *testing.T) {
	integration.Require(t) // slow
	hooks := map[string]func(key any) any{
		"skips other types": func(key any) any {
			if text, ok := key.(string); ok {
				return "app:" + text
			}
			return key
		},
		"asserts the type": func(key any) any { return "app:" + key.(string) },
		"prints the key":   func(key any) any { return fmt.Sprint("app:", key) },
	}
	for name, program := range hookedPrograms {
		for _, keys := range [][]string{{"a", "b", "c"}, {"{u}a", "{u}b", "{u}c"}, {"x", "{x}b", "{x}c"}} {
			t.Run(name+"/"+keys[0], func(t *testing.T) {
				wantResults, wantStored := runBesideAnotherTenant(t, program, keys, nil)
				for hook, rename := range hooks {
					results, stored := runBesideAnotherTenant(t, program, keys, rename)
					require.Equal(t, wantResults, results, hook)
					require.Equal(t, wantStored, stored, hook)
				}
			})
		}
	}
}

// A panic on a goroutine of the Loader would end the process.
func TestPanicOfAHookInTheBackgroundOfALoaderIsLogged(t *testing.T) {
	for name, panics := range map[string]func(redis.Cmder) bool{
		"lock":    func(cmd redis.Cmder) bool { return cmd.Name() == "eval" },
		"renewal": func(cmd redis.Cmder) bool { return strings.Contains(cmd.String(), "0 end return redis.call('pexpire'") },
		"store":   func(cmd redis.Cmder) bool { return strings.Contains(cmd.String(), "unpack") },
		"refresh": func(cmd redis.Cmder) bool { return cmd.Name() == "pttl" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := clustertest.Start(t, clustertest.Config{InMemory: true}).Client(t)
				client.AddHook(eachCommand(func(cmd redis.Cmder) {
					if panics(cmd) {
						panic("a bug")
					}
				}))
				var log strings.Builder
				loader := newLoader(client, []string{"a"}, func(o *slotmesh.LoaderOptions[int, string]) {
					o.StaleTTL, o.LoadTimeout, o.Logger = time.Hour, time.Minute, slog.New(slog.NewTextHandler(&log, nil))
				})
				for range 2 {
					value, _, err := loader.GetOne(t.Context(), 0)
					require.NoError(t, err)
					require.Equal(t, "row", value)
					time.Sleep(10 * time.Second)
				}
				synctest.Wait()
				require.Contains(t, log.String(), "panic in a hook: a bug")
			})
		})
	}
}
