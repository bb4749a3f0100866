//go:build integration

package clustertest_test

import (
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

type call = func(...any) (any, error)

func replying(reply any, err error) clustertest.CustomCommand {
	return clustertest.CustomCommand{Run: func([]string, call) (any, error) { return reply, err }}
}

func TestDataOfACustomCommandSurvivesMigrationAndFailover(t *testing.T) {
	for _, elect := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Replicas: 1, InMemory: true, Elect: elect, Commands: map[string]clustertest.CustomCommand{
				"tally": {Keys: 1, Run: func(args []string, call call) (any, error) { return call("incrby", args[0], 10) }},
				"INCRBY": {Run: func(args []string, call call) (any, error) { // a replica must not add the suffix again
					return call("incrby", args[0], args[1]+"0")
				}},
			}})
			ctx, client, target := t.Context(), c.Client(t), c.Masters()[1]
			require.EqualValues(t, 10, client.Do(ctx, "TALLY", "{b}").Val())
			require.NoError(t, c.Migrate(ctx, hashtag.Slot("{b}"), target))
			require.EqualValues(t, 20, client.Eval(ctx, "return redis.call('tally', KEYS[1])", []string{"{b}"}).Val())
			_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.IncrBy(ctx, "{b}", 1).Err() })
			require.NoError(t, err)
			require.NoError(t, c.Promote(ctx, c.Replicas(target)[0]))
			require.Equal(t, "30", client.Get(ctx, "{b}").Val())

			_, err = c.Do(ctx, c.Masters()[0], "tally", "{b}")
			require.ErrorContains(t, err, "MOVED")
			c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "tally"}, Kind: clustertest.Answer})
			require.Equal(t, "OK", client.Do(ctx, "tally", "{b}").Val())
		})
	}
}

func TestCustomCommandRepliesWithGoValues(t *testing.T) {
	forward := func(args []string, call call) (any, error) { return call(args[1], args[2]) }
	c := clustertest.Start(t, clustertest.Config{Masters: 1, InMemory: true, Commands: map[string]clustertest.CustomCommand{
		"x.all":      replying([]any{nil, "a", []byte("b"), 1, 1.5, true, []string{"c"}, map[string]any{"d": int64(2)}}, nil),
		"x.fail":     replying(nil, errors.New("no\r\nluck")),
		"x.code":     replying(nil, errors.New("BUSY now")),
		"x.odd":      replying([]any{struct{}{}}, nil),
		"x.read":     {Keys: 1, ReadOnly: true, Run: forward},
		"config get": replying([]string{"a", "b"}, nil),
	}})
	ctx, client := t.Context(), c.Client(t)
	require.Equal(t, []any{nil, "a", "b", int64(1), 1.5, true, []any{"c"}, map[any]any{"d": int64(2)}}, client.Do(ctx, "x.all").Val())
	require.Equal(t, map[string]string{"a": "b"}, client.ConfigGet(ctx, "*").Val())
	require.Equal(t, []any{nil}, client.Do(ctx, "x.read", "k", "mget", "k").Val())
	for want, args := range map[string][]any{
		"ERR no  luck":              {"x.fail"},
		"BUSY now":                  {"x.code"},
		"cannot reply with a":       {"x.odd"},
		"wrong number of arguments": {"x.read"},
		"only reads":                {"x.read", "k", "incr", "k"},
		"the slot of its own keys":  {"x.read", "k", "get", "other"},
		"cannot call SUBSCRIBE":     {"x.read", "k", "subscribe", "k"},
		"unknown command":           {"x.read", "k", "nonsense", "k"},
	} {
		_, err := c.Do(ctx, c.Addr(), args...)
		require.ErrorContains(t, err, want)
	}
}

func TestInvalidCustomCommandIsRefused(t *testing.T) {
	for name, want := range map[string]string{"": "one word", "two words": "one word", "config": "name one"} {
		_, err := clustertest.New(clustertest.Config{InMemory: true, Commands: map[string]clustertest.CustomCommand{name: replying(1, nil)}})
		require.ErrorContains(t, err, want)
	}
	_, err := clustertest.New(clustertest.Config{InMemory: true, Commands: map[string]clustertest.CustomCommand{"x": {}}})
	require.ErrorContains(t, err, "the function Run")
}
