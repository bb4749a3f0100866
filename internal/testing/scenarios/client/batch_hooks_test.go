//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// passing returns a hook that forwards pipelines unchanged.
func passing() *hook {
	h := &hook{}
	h.pipeline = func(ctx context.Context, cmds []redis.Cmder) error { return h.next.pipeline(ctx, cmds) }
	return h
}

// keyOutcomes is the result of a batch, with an error for each key.
type keyOutcomes interface {
	Len() int
	Err(i int) error
	Outcome(i int) routing.Outcome
}

// describe formats a batch result: the values, the counts, and each key's error and outcome. It omits details
// that may differ between identical calls.
func describe(result keyOutcomes, err error) string {
	text := fmt.Sprintln("failed:", err != nil)
	switch result := result.(type) {
	case *batch.Values:
		text += fmt.Sprintln(result.Map())
	case *batch.Results:
		text += fmt.Sprintln(result.Count())
	}
	for i := range result.Len() {
		cause := result.Err(i)
		if e, ok := errors.AsType[*slotmesh.Error](cause); ok {
			cause = e.Err
		}
		text += fmt.Sprintln(i, cause, result.Outcome(i))
	}
	return text
}

// Hooks do not change the results of a batch, even if some keys fail or a slot is migrating.
func TestHeavy_BatchWithHooksHasSameResults(t *testing.T) {
	keys := []string{
		harness.KeyOn(0, "a"), harness.KeyOn(0, "b"), harness.KeyOn(0, "c"), harness.KeyOn(1, "a"), harness.KeyOn(2, "a"),
		harness.KeyOn(0, "a"), harness.KeyOn(1, "missing"),
	}
	pairs := make([]batch.Pair, len(keys))
	for i, key := range keys {
		pairs[i] = batch.Pair{Key: key, Value: fmt.Sprint("value ", i)}
	}
	calls := map[string]func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string{
		"mget": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			values, err := batch.MGet(ctx, client, keys, opts...)
			return describe(values, err)
		},
		"mset": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			results, err := batch.MSet(ctx, client, pairs, opts...)
			return describe(results, err)
		},
		"msetex": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			results, err := batch.MSetEx(ctx, client, pairs, time.Hour, opts...)
			return describe(results, err)
		},
		"msetex in one slot": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			results, err := batch.MSetEx(ctx, client, pairs[:3], time.Hour, opts...)
			return describe(results, err)
		},
		"exists": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			results, err := batch.Exists(ctx, client, keys, opts...)
			return describe(results, err)
		},
		"exists in one slot": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			results, err := batch.Exists(ctx, client, keys[:3], opts...)
			return describe(results, err)
		},
		"unlink": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			results, err := batch.Unlink(ctx, client, keys, opts...)
			return describe(results, err)
		},
		"do": func(ctx context.Context, client *slotmesh.Client, opts ...batch.Option) string {
			cmds := []redis.Cmder{
				redis.NewStringCmd(ctx, "get", keys[0]), redis.NewStringCmd(ctx, "get", keys[6]), redis.NewIntCmd(ctx, "lpush", keys[3], 1),
				redis.NewIntCmd(ctx, "append", keys[4], "x"),
			}
			results, err := batch.Do(ctx, client, cmds, opts...)
			return describe(results, err) + fmt.Sprintln(cmds)
		},
	}
	for situation, prepare := range map[string]func(c *harness.Cluster){
		"healthy": func(*harness.Cluster) {},
		"a node refuses": func(c *harness.Cluster) {
			c.AnswerAll(clustertest.Selector{Key: keys[3]}, "OOM command not allowed when used memory > 'maxmemory'.")
		},
		"a node answers nothing": func(c *harness.Cluster) { c.Faults.Hold(clustertest.Selector{Key: keys[4]}) },
		"a slot is migrating":    func(c *harness.Cluster) { c.OpenSlot(harness.SlotOn(0), 1) },
	} {
		for name, call := range calls {
			t.Run(situation+"/"+name, func(t *testing.T) {
				var want string
				for _, hooked := range []bool{false, true} {
					harness.Embedded(t, func(c *harness.Cluster) {
						client := c.Connect(func(o *slotmesh.Options) { o.Breaker.SuspectAfter = -1 })
						for _, key := range keys[:6] {
							require.NoError(c.T, client.Set(c.Context(), key, "old", 0).Err())
						}
						prepare(c)
						if !hooked {
							want = call(c.Within(time.Second), client) + call(c.Within(time.Second), client, batch.WithLimits(batch.Limits{Keys: 2}))
							return
						}
						client.AddHook(passing())
						got := call(c.Within(time.Second), client) + call(c.Within(time.Second), client, batch.WithLimits(batch.Limits{Keys: 2}))
						require.Equal(c.T, want, got)
					})
				}
			})
		}
	}
}

// A hook sees each round trip of a batch as one pipeline. The hook gets the command before it is split by slot. The
// same is true for Client.MGet.
func TestHooksSeeBatches(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx := c.T, c.Context()
		var seen [][]string
		h := &hook{}
		h.pipeline = func(ctx context.Context, cmds []redis.Cmder) error {
			err := h.next.pipeline(ctx, cmds)
			var texts []string
			for _, cmd := range cmds {
				require.NoError(t, cmd.Err())
				texts = append(texts, cmd.String())
			}
			seen = append(seen, texts)
			return err
		}
		c.Client.AddHook(h)
		take := func() (all [][]string) { all, seen = seen, nil; return all }

		a, b, far := harness.KeyOn(0, "a"), harness.KeyOn(0, "b"), harness.KeyOn(1, "c")
		_, err := batch.MSet(ctx, c.Client, []batch.Pair{{Key: a, Value: "1"}, {Key: far, Value: "3"}})
		require.NoError(t, err)
		require.Len(t, take(), 1)
		_, err = batch.MGet(ctx, c.Client, []string{a, b, far})
		require.NoError(t, err)
		require.Equal(t, 1, len(seen))
		require.Len(t, seen[0], 1)
		require.Contains(t, take()[0][0], "[1 <nil> 3]")
		_, err = batch.MSetEx(ctx, c.Client, []batch.Pair{{Key: a, Value: "1"}, {Key: b, Value: "2"}}, time.Hour)
		require.NoError(t, err)
		require.Len(t, take()[0], 4, "MULTI, two SETs and EXEC")
		_, err = batch.Do(ctx, c.Client, []redis.Cmder{redis.NewIntCmd(ctx, "incr", a), redis.NewIntCmd(ctx, "incr", far)})
		require.NoError(t, err)
		require.Equal(t, [][]string{{"incr " + a + ": 2", "incr " + far + ": 4"}}, take())
		_, err = batch.MGet(ctx, c.Client, []string{a, far}, batch.WithStrategy(batch.Serial))
		require.NoError(t, err)
		require.Len(t, take(), 2)
	})
}

// A hook can refuse a batch, answer it, change its context, and add an error after the commands ran.
func TestHookControlsBatch(t *testing.T) {
	keys := []string{harness.KeyOn(0, "a"), harness.KeyOn(1, "b")}
	no := errors.New("not today")
	for name, test := range map[string]struct {
		pipeline func(next redis.ProcessPipelineHook) redis.ProcessPipelineHook
		err      error
		outcome  routing.Outcome
		sent     bool
	}{
		"refuses": {func(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
			return func(context.Context, []redis.Cmder) error { return no }
		}, no, routing.NotExecuted, false},
		"answers": {func(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
			return func(_ context.Context, cmds []redis.Cmder) error {
				cmds[0].(*redis.IntCmd).SetVal(2)
				return nil
			}
		}, nil, routing.Done, false},
		"ends the context": {func(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
			return func(ctx context.Context, cmds []redis.Cmder) error {
				ctx, cancel := context.WithCancel(ctx)
				cancel()
				return next(ctx, cmds)
			}
		}, context.Canceled, routing.NotExecuted, false},
		"fails afterwards": {func(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
			return func(ctx context.Context, cmds []redis.Cmder) error { return errors.Join(next(ctx, cmds), no) }
		}, no, routing.Done, true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				h := &hook{}
				h.pipeline = func(ctx context.Context, cmds []redis.Cmder) error { return test.pipeline(h.next.pipeline)(ctx, cmds) }
				c.Client.AddHook(h)
				results, err := batch.Touch(c.Context(), c.Client, keys)
				require.ErrorIs(c.T, err, test.err)
				for i := range keys {
					require.ErrorIs(c.T, results.Err(i), test.err)
					require.Equal(c.T, test.outcome, results.Outcome(i))
				}
				if test.err == nil {
					require.EqualValues(c.T, 2, results.Count())
				}
				require.Equal(c.T, test.sent, len(c.Requests("touch")) > 0)
			})
		})
	}
}

func TestDoPlacesItsReadsAlikeWithAndWithoutHooks(t *testing.T) {
	for _, hooked := range []bool{false, true} {
		for _, keysPerRound := range []int{1, 2, 100} {
			withReplicas.Embedded(t, func(c *harness.Cluster) {
				client, ctx := c.Connect(func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferReplica }), c.Context()
				if hooked {
					client.AddHook(passing())
				}
				for _, master := range c.Masters() {
					require.NoError(c.T, c.Faults.Cut(master, c.Faults.Replicas(master)[0]))
				}
				written, other := harness.KeyOn(0, "k"), harness.KeyOn(1, "k")
				require.NoError(c.T, client.Set(ctx, other, "only at the master", 0).Err())
				cmds := []redis.Cmder{redis.NewStatusCmd(ctx, "set", written, "v"), redis.NewStringCmd(ctx, "get", other)}
				for range 3 {
					cmds = append(cmds, redis.NewStringCmd(ctx, "get", written))
				}
				_, err := batch.Do(ctx, client, cmds, batch.WithLimits(batch.Limits{Keys: keysPerRound}))
				require.NoError(c.T, err)
				require.Equal(c.T, redis.Nil, cmds[1].Err(), "a replica answers for the other slot")
				for _, get := range cmds[2:] {
					require.NoError(c.T, get.Err(), "hooked: %v, %d keys a round", hooked, keysPerRound)
				}
			})
		}
	}
}

// A labelledCmd is a program's own type of command. It cannot be compared, or be the key of a map.
type labelledCmd struct {
	*redis.StatusCmd
	labels []string
}

func TestBatchRunsCommandsThatCannotBeCompared(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		hooked := c.Connect(func(o *slotmesh.Options) { o.ReadFrom = routing.PreferReplica })
		hooked.AddHook(passing())
		for name, client := range map[string]*slotmesh.Client{"plain": c.Client, "hooked": hooked} {
			for _, keys := range [][]string{{"a"}, {"b", "c"}} {
				var cmds []redis.Cmder
				for _, key := range keys {
					cmds = append(cmds, labelledCmd{redis.NewStatusCmd(c.Context(), "set", key, &document{text: name}), keys})
				}
				_, err := batch.Do(c.Context(), client, cmds)
				require.NoError(c.T, err)
				for _, key := range keys {
					require.Equal(c.T, name, c.Value(key))
				}
			}
		}
	})
}
