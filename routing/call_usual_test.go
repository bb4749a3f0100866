package routing

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// usualCommands has a command of each kind that can take the short way.
func usualCommands(key string) []redis.Cmder {
	ctx := context.Background()
	return []redis.Cmder{
		get(key), set(key, "v"), incr(key), newCmd("set", key, "v", "get"), newCmd("hgetall", key), newCmd("lrange", key, 0, -1),
		newCmd("lpop", key), newCmd("pfcount", key), newCmd("sinter", key), newCmd("mget", key, key), newCmd("json.get", key),
		newCmd("evalsha", "abc", 1, key), newCmd("eval_ro", "return 1", 1, key), newCmd("eval", "return redis.call('lpop', KEYS[1])", 1, key),
		redis.NewIntCmd(ctx, "evalsha", "def", 1, key), redis.NewIntCmd(ctx, "expire", key, time.Second), redis.NewRawCmd(ctx, "get", key),
	}
}

// actAsRedis8 lets scripts share the connections of n.
func actAsRedis8(n *scriptedNode) {
	n.handleHandshake(func(r receivedCommand) string {
		if r.name != "hello" {
			return defaultReply
		}
		return "%4\r\n" + bulk("id") + ":1\r\n" + bulk("server") + bulk("redis") + bulk("version") + bulk("8.8.0") + bulk("proto") + ":3\r\n"
	})
}

// processAsAnyCall is Process without the short way.
func processAsAnyCall(ctx context.Context, r *Router, cmd redis.Cmder) error {
	var q request
	c := r.calls.get()
	u := r.resolve(ctx, cmd, &q, nil, nil)
	return r.runCommand(ctx, c, &q, u)
}

func TestUsualCallTellsItsConnectionWhatAnExchangeWould(t *testing.T) {
	cluster := newCluster(t, 1)
	actAsRedis8(cluster.nodes[0])
	cluster.nodes[0].replyAlways(":1\r\n") // fits each type of command
	r, ctx := cluster.router(t), t.Context()
	for _, cmd := range usualCommands(cluster.key(0)) {
		_ = r.Process(ctx, cmd) // opens the connection
		var q request
		require.NoError(t, r.resolve(ctx, cmd, &q, nil, nil).err)

		var u usualCall
		short, long := r.calls.get(), r.calls.get()
		require.True(t, r.findUsualConn(ctx, &q, &u) && r.enterUsual(ctx, short, &q, &u), cmd.Args())
		r.life.Leave()

		long.setCommand(&q)
		e := r.exchangeFor(long, &long.first, 0)
		e.Node = u.node
		r.start(ctx, e)
		r.await(ctx, e)
		want, got := e.requestBatch, &short.requestBatch
		require.Same(t, e.Conn, u.conn, cmd.Args())
		require.Equal(t, want.Flags|conn.Timed, got.Flags|conn.Timed, cmd.Args())
		require.Equal(t, fmt.Sprint(want.Request, want.Lane, want.PopsEnd, want.Scripts), fmt.Sprint(got.Request, got.Lane, got.PopsEnd, got.Scripts), cmd.Args())
		r.finish(ctx, e, nil)
	}
}

func TestSimpleCommandResolvesAsAnyOther(t *testing.T) {
	cluster := newCluster(t, 1)
	r, ctx := cluster.router(t), t.Context()
	cmds := append(usualCommands("{a}b"), newCmd("GET", []byte("k")), newCmd("get", 7), newCmd("get"), newCmd("object", "freq", "k"),
		newCmd("spublish", "c", "m"), newCmd("hscan", "k", 0), newCmd("touch", "k"), newCmd("msetex", 1, "k", "v"), newCmd("blpop", "k", 1),
		newCmd("xreadgroup", "group", "g", "c", "streams", "k", ">"), newCmd("restore", "k", 0, "x"), newCmd("json.set", "k", "$", 1))
	for _, cmd := range cmds {
		var got, want request
		require.NoError(t, r.resolve(ctx, cmd, &got, nil, nil).err)
		want.setCmd(cmd)
		_, err := r.resolveAny(ctx, &want, false, nil)
		require.NoError(t, err)
		want.Flags, want.bytes = want.Flags|ownFlags(want.traits), got.bytes
		require.Equal(t, want, got, cmd.Args())
	}
}

func TestFirstExchangesOfConcurrentCallsAreSampled(t *testing.T) {
	r, sampled := newCluster(t, 1).router(t), 0
	for range 64 {
		if r.count(r.calls.get().counters, nil, 1) {
			sampled++
		}
	}
	require.Positive(t, sampled)
}

func TestUsualCallEndsAsAnyOtherWhateverHappens(t *testing.T) {
	events := map[string]func(c *scriptedCluster) string{
		"nothing":     func(*scriptedCluster) string { return defaultReply },
		"null":        func(*scriptedCluster) string { return "_\r\n" },
		"large reply": func(*scriptedCluster) string { return bulk(strings.Repeat("1", node.LargeBytes)) },
		"wrong type":  func(*scriptedCluster) string { return "*1\r\n*0\r\n" },
		"error":       func(*scriptedCluster) string { return errorReply("WRONGTYPE no") },
		"loading":     func(*scriptedCluster) string { return errorReply("LOADING Redis is loading the dataset in memory") },
		"moved":       func(c *scriptedCluster) string { return movedTo(c.slot(0), c.nodes[1]) },
		"ask":         func(c *scriptedCluster) string { return askTo(c.slot(0), c.nodes[1]) },
		"closed":      func(*scriptedCluster) string { return closeConnection },
		"silence":     func(*scriptedCluster) string { return silence },
	}
	// observe returns all that the caller and the nodes have seen of command i.
	observe := func(t *testing.T, i int, event func(*scriptedCluster) string, process func(context.Context, *Router, redis.Cmder) error) (seen []any) {
		synctest.Test(t, func(t *testing.T) {
			cluster := newInMemoryCluster(t, 2)
			actAsRedis8(cluster.nodes[0])
			opts, failures := cluster.options(), 0
			opts.Trace = &Trace{Failed: func(Slow) { failures++ }}
			r := newRouter(t, opts)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.NoError(t, r.Process(ctx, get(cluster.key(0))))
			_ = r.Process(ctx, usualCommands(cluster.key(0))[i])
			cluster.nodes[0].forgetReceived()
			cluster.nodes[0].replyNext(event(cluster))
			ctx, cancel = context.WithTimeout(ctx, 50*time.Millisecond+time.Duration(i%2)*time.Second)
			defer cancel()
			cmd := usualCommands(cluster.key(0))[i]
			err := process(ctx, r, cmd)
			stats := r.Stats()
			seen = []any{
				cmp.Or(err, error(redis.Nil)) == redis.Nil, OutcomeOf(err), SafeToRetry(err), cmd.Err() == nil, failures,
				cluster.nodes[0].requests(), cluster.nodes[1].requests(), stats.Moved, stats.Asked, stats.Running, r.exchanges.sizes.Any(),
			}
			if err == nil {
				seen = append(seen, cmd.String())
			}
		})
		return seen
	}
	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			for i, cmd := range usualCommands("key") {
				want := observe(t, i, event, processAsAnyCall)
				got := observe(t, i, event, func(ctx context.Context, r *Router, cmd redis.Cmder) error { return r.Process(ctx, cmd) })
				require.Equal(t, want, got, cmd.Args())
			}
		})
	}
}
