//go:build integration

package sharding_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A master that joins the cluster later lacks the scripts that were loaded before. The client must load a missing
// script on that master and repeat the command. The test simulates a new master with SCRIPT FLUSH.
func TestScriptThatOneMasterMissesIsLoadedThere(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		sha := c.Client.ScriptLoad(ctx, "return redis.call('incr', KEYS[1])").Val()
		c.MustDo(c.Masters()[1], "script", "flush")
		key := harness.KeyOn(1, "script")
		require.EqualValues(c.T, 1, c.Client.EvalSha(ctx, sha, []string{key}).Val())
		c.MustDo(c.Masters()[1], "script", "flush")
		pipe := c.Client.Pipeline()
		first, second := pipe.EvalSha(ctx, sha, []string{key}), pipe.EvalSha(ctx, sha, []string{key})
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		require.NoError(c.T, cmp.Or(first.Err(), second.Err()))
		require.EqualValues(c.T, 2, first.Val())
		require.EqualValues(c.T, 3, second.Val())

		require.NoError(c.T, c.Client.ScriptFlush(ctx).Err())
		require.True(c.T, redis.HasErrorPrefix(c.Client.EvalSha(ctx, sha, []string{key}).Err(), "NOSCRIPT"), "flushed on purpose")
	})
}

// loseCode leaves nodes as a restart does: without their scripts or functions, and without statistics of that loss.
func loseCode(c *harness.Cluster, kind string, addrs ...string) {
	for _, addr := range addrs {
		c.MustDo(addr, kind, "flush")
		c.MustDo(addr, "config", "resetstat")
	}
}

func TestDeletedLibraryStaysDeleted(t *testing.T) {
	for name, send := range callFaces {
		for _, deleted := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " on ", deleted), func(t *testing.T) {
				harness.Embedded(t, func(c *harness.Cluster) {
					require.NoError(c.T, c.Client.FunctionLoad(c.Context(), library("harmful", 1)).Err())
					for _, addr := range c.Masters()[:deleted] {
						c.MustDo(addr, "function", "delete", "harmful")
					}
					require.NoError(c.T, c.Restart(c.Context(), c.Masters()[2]))
					for _, i := range []int{0, 2} {
						key := harness.KeyOn(i, "k")
						if err := send(c, key, []any{"fcall", "harmful", 1, key}); name != "raw" { // a raw reply has the error in its bytes
							require.ErrorContains(c.T, err, "Function not found")
						}
						require.Empty(c.T, c.MustDo(c.Masters()[i], "function", "list"))
					}
				})
			})
		}
	}
}

func TestRestartedMastersGetTheirLibrary(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, key := c.Context(), []string{harness.KeyOn(0, "k")}
		require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
		require.NoError(c.T, c.Client.FunctionLoad(ctx, library("lib", 1)).Err())
		for _, restarted := range []int{1, 3} {
			for _, addr := range c.Masters()[:restarted] {
				require.NoError(c.T, c.Restart(ctx, addr))
			}
			require.Error(c.T, c.Connect().FunctionDelete(ctx, "other").Err()) // it deletes nothing
			require.NoError(c.T, c.Client.Ready(ctx))
			require.EqualValues(c.T, 1, c.Client.FCall(ctx, "lib", key).Val())
		}
	})
}

func TestFunctionThatOneMasterMissesIsLoadedThere(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // for FUNCTION
	harness.Real(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
		const code = "#!lua name=counters\nredis.register_function('add', function(keys, args) return redis.call('incrby', keys[1], args[1]) end)"
		require.Equal(c.T, "counters", c.Client.FunctionLoad(ctx, code).Val())
		libraries, err := c.Client.FunctionList(ctx, redis.FunctionListQuery{}).Result()
		require.NoError(c.T, err)
		require.Len(c.T, libraries, 1)
		loseCode(c, "function", c.Masters()[1])
		sum, err := c.Client.FCall(ctx, "add", []string{harness.KeyOn(1, "f")}, 5).Int64()
		require.NoError(c.T, err)
		require.EqualValues(c.T, 5, sum)
		require.ErrorContains(c.T, c.Client.FCall(ctx, "no such function", []string{harness.KeyOn(1, "f")}).Err(), "Function not found")
		require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
	})
}

// library returns the code of a library with one function. The library and the function have the given name, and the
// function returns the given version.
func library(name string, version int) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return %d end)", name, version)
}

// After FUNCTION DELETE, the client must never reload the deleted library. This holds even if the command returned an
// error because one master lacked the library. The client must still load other libraries on masters that lack them.
func TestClientForgetsExactlyTheLibraryThatItDeletes(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // for FUNCTION
	for name, lacking := range map[string]bool{"all masters have it": false, "one master lacks it": true} {
		t.Run(name, func(t *testing.T) {
			harness.Real(t, func(c *harness.Cluster) {
				ctx := c.Context()
				require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
				require.NoError(c.T, c.Client.FunctionLoad(ctx, library("deleted", 1)).Err())
				require.NoError(c.T, c.Client.FunctionLoad(ctx, library("kept", 1)).Err())
				if lacking {
					c.MustDo(c.Masters()[1], "function", "flush")
				}
				require.Equal(c.T, lacking, c.Client.FunctionDelete(ctx, "deleted").Err() != nil)
				loseCode(c, "function", c.Masters()[1])
				for _, addr := range c.Masters() {
					c.MustDo(addr, "config", "resetstat")
				}
				require.ErrorContains(c.T, c.Client.FCall(ctx, "deleted", []string{harness.KeyOn(0, "f")}).Err(), "Function not found")
				require.NoError(c.T, c.Client.FCall(ctx, "kept", []string{harness.KeyOn(1, "f")}).Err())
				require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
			})
		})
	}
}

func TestReplacedVersionOfALibraryIsNeverLoadedAgain(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // for FUNCTION
	for name, tc := range map[string]struct {
		code string
		want any // expected reply to FCALL; nil if the client does not remember the new version
	}{
		"other first line":      {strings.Replace(library("lib", 2), "#!lua ", "#!lua  ", 1), int64(2)},
		"too large to remember": {library("lib", 2) + strings.Repeat(" ", 64<<10), nil},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Real(t, func(c *harness.Cluster) {
				ctx := c.Context()
				require.NoError(c.T, c.Client.FunctionLoadReplace(ctx, library("lib", 1)).Err())
				require.NoError(c.T, c.Client.FunctionLoadReplace(ctx, tc.code).Err())
				loseCode(c, "function", c.Masters()...)
				require.Equal(c.T, tc.want, c.Client.FCall(ctx, "lib", []string{harness.KeyOn(1, "f")}).Val())
				require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
			})
		})
	}
}

func TestScriptLoadAndFlushReachTheReplicas(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		sha := c.Client.ScriptLoad(ctx, harness.IncrementScript).Val()
		for _, addr := range c.Addrs() {
			require.Equal(c.T, []any{int64(1)}, c.MustDo(addr, "script", "exists", sha), addr)
		}
		require.NoError(c.T, c.Client.ScriptFlush(ctx).Err())
		for _, addr := range c.Addrs() {
			require.Equal(c.T, []any{int64(0)}, c.MustDo(addr, "script", "exists", sha), addr)
		}

		c.PauseNodes(c.Faults.Replicas(c.Masters()[0])...)
		require.NoError(c.T, c.Kill(c.Faults.Replicas(c.Masters()[1])[0]))
		require.NoError(c.T, c.Client.ScriptLoad(c.Within(2*time.Second), harness.IncrementScript).Err(), "unavailable replicas do not matter")
	})
}

// callFaces lists the ways to send a command that increments a key. Each face must increment the key exactly once, and
// keep the order of the commands around it.
var callFaces = map[string]func(c *harness.Cluster, key string, call []any) error{
	"alone": func(c *harness.Cluster, _ string, call []any) error { return c.Client.Do(c.Context(), call...).Err() },
	"raw": func(c *harness.Cluster, _ string, call []any) error {
		return c.Client.Process(c.Context(), redis.NewRawCmd(c.Context(), call...))
	},
	"pipeline": func(c *harness.Cluster, key string, call []any) error {
		_, err := c.Client.Pipelined(c.Context(), callAndGet(c, key, call))
		return err
	},
	"transaction": func(c *harness.Cluster, key string, call []any) error {
		_, err := c.Client.TxPipelined(c.Context(), callAndGet(c, key, call))
		return err
	},
	"in Watch": func(c *harness.Cluster, key string, call []any) error {
		return c.Client.Watch(c.Context(), func(tx *redis.Tx) error { return tx.Do(c.Context(), call...).Err() }, key)
	},
	"transaction in Watch": func(c *harness.Cluster, key string, call []any) error {
		return c.Client.Watch(c.Context(), func(tx *redis.Tx) error {
			_, err := tx.TxPipelined(c.Context(), callAndGet(c, key, call))
			return err
		}, key)
	},
}

// callAndGet fails with redis.Nil if GET overtakes the call.
func callAndGet(c *harness.Cluster, key string, call []any) func(redis.Pipeliner) error {
	return func(p redis.Pipeliner) error {
		p.Do(c.Context(), call...)
		p.Get(c.Context(), key)
		return nil
	}
}

// The slot has moved to a master that lacks the code, and the client learns that only from the redirection.
func TestCodeThatANewMasterLacksWorksThroughEveryFace(t *testing.T) {
	const counter = "#!lua name=counter\nredis.register_function('count', function(keys) return redis.call('incr', keys[1]) end)"
	for name, send := range callFaces {
		for _, kind := range []string{"script", "function"} {
			t.Run(kind+" "+name, func(t *testing.T) {
				harness.Embedded(t, func(c *harness.Cluster) {
					ctx, slot := c.Context(), c.NewSlot()
					key := harness.KeyIn(slot, "n")
					call := []any{"EVALSHA", c.Client.ScriptLoad(ctx, harness.IncrementScript).Val(), 1, key}
					if kind == "function" {
						require.NoError(c.T, c.Connect().FunctionLoad(ctx, counter).Err())
						call = []any{"fcall", "count", 1, key}
					}
					_, to, _ := c.OwnerAndOthers(slot)
					loseCode(c, kind, to)
					c.MoveSlot(slot, to)
					require.NoError(c.T, send(c, key, call))
					require.Equal(c.T, "1", c.Value(key))
				})
			})
		}
	}
}

func TestReplicaThatLacksAScriptGetsIt(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx, replica := routing.WithReadFrom(c.Context(), routing.ReadReplica), c.Faults.Replicas(c.Masters()[0])[0]
		sha := c.Client.ScriptLoad(ctx, "return 7").Val()
		c.MustDo(replica, "script", "flush")
		require.EqualValues(c.T, 7, c.Client.EvalShaRO(ctx, sha, []string{harness.KeyOn(0, "k")}).Val())
		require.Equal(c.T, []any{int64(1)}, c.MustDo(replica, "script", "exists", sha))
	})
}

func TestCodeIsSentAheadOnlyWhereItCannotFollow(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, key := c.Context(), []string{harness.KeyOn(0, "n")}
		sha := c.Client.ScriptLoad(ctx, harness.IncrementScript).Val()
		require.NoError(c.T, c.Client.FunctionLoad(ctx, library("f", 1)).Err())
		loads := c.CountRequests(clustertest.Selector{Command: "script load"})
		lists := c.CountRequests(clustertest.Selector{Command: "function list"})

		require.NoError(c.T, c.Client.EvalSha(ctx, sha, key).Err())
		pipe := c.Client.Pipeline()
		pipe.EvalSha(ctx, sha, key)
		pipe.Incr(ctx, harness.KeyOn(1, "n"))
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		require.Zero(c.T, loads.Hits())

		for range 2 {
			for range 50 {
				pipe.EvalSha(ctx, sha, key)
				pipe.FCall(ctx, "f", key)
			}
			_, err = pipe.Exec(ctx)
			require.NoError(c.T, err)
		}
		require.Equal(c.T, 2, loads.Hits(), "once for each pipeline")
		require.Equal(c.T, 1, lists.Hits(), "once for the master")
	})
}

func TestMissingLibraryComesFromMemoryOnlyIfNoMasterHasIt(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, key, masters := c.Context(), []string{harness.KeyOn(1, "f")}, c.Masters()
		old := c.Client
		require.NoError(c.T, old.FunctionLoad(ctx, library("lib", 1)).Err())
		require.NoError(c.T, c.Connect().FunctionLoadReplace(ctx, library("lib", 2)).Err())
		loseCode(c, "function", masters[1])
		require.EqualValues(c.T, 2, old.FCall(ctx, "lib", key).Val())

		loseCode(c, "function", masters[:2]...)
		silent := c.AnswerAll(clustertest.Selector{Addr: masters[2], Command: "function list"}, harness.Loading)
		require.ErrorContains(c.T, old.FCall(ctx, "lib", key).Err(), "Function not found", "the third master may have a newer version")
		silent.Remove()

		c.MustDo(masters[2], "function", "load", "replace", strings.Replace(library("lib", 3), "('lib'", "('renamed'", 1))
		require.ErrorContains(c.T, old.FCall(ctx, "lib", key).Err(), "Function not found", "the new version has dropped the function")

		loseCode(c, "function", masters[2])
		require.EqualValues(c.T, 1, old.FCall(ctx, "lib", key).Val())
	})
}

var longScript = harness.IncrementScript + " -- " + strings.Repeat("x", 4000)

// connectToVersion returns a client with RESP2, to which the nodes refuse HELLO, and answer INFO with the given version.
func connectToVersion(c *harness.Cluster, version string) *slotmesh.Client {
	c.AnswerAll(clustertest.Selector{Command: "hello"}, "ERR unknown command 'HELLO'")
	c.Faults.Fault(clustertest.Fault{
		Match: clustertest.Selector{Command: "info"}, Count: -1, Kind: clustertest.Answer, Reply: "$19\r\nredis_version:" + version + "\r\n",
	})
	return c.Connect(func(o *slotmesh.Options) { o.Protocol = 2 })
}

func TestCostlyLoadIsLeftOutForAShortTime(t *testing.T) {
	for name, send := range callFaces {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				if strings.HasPrefix(name, "transaction") {
					c.Client = connectToVersion(c, "6.2.6") // it replicates every load
				}
				key := harness.KeyOn(0, "n")
				call := []any{"evalsha", c.Client.ScriptLoad(c.Context(), longScript).Val(), 1, key}
				loads := c.CountRequests(clustertest.Selector{Command: "script load"})
				for range 50 {
					require.NoError(c.T, send(c, key, call))
				}
				require.LessOrEqual(c.T, loads.Hits(), 1)

				require.NoError(c.T, c.Restart(c.Context(), c.Masters()[0]))
				c.MustDo(c.Masters()[0], "script", "flush")
				c.MustDo(c.Masters()[0], "set", key, 0)
				require.NoError(c.T, send(c, key, call))
				require.Equal(c.T, "1", c.Value(key))

				c.MustDo(c.Masters()[0], "script", "flush")
				time.Sleep(100 * time.Millisecond) // virtual time
				require.NoError(c.T, send(c, key, call))
			})
		})
	}
}

func TestLongScriptFollowsItsSlotAtOnce(t *testing.T) {
	for name, send := range callFaces {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				slot := c.NewSlot()
				key := harness.KeyIn(slot, "n")
				call := []any{"evalsha", c.Client.ScriptLoad(c.Context(), longScript).Val(), 1, key}
				_, to, _ := c.OwnerAndOthers(slot)
				c.MustDo(to, "script", "flush")
				require.NoError(c.T, send(c, key, call))
				c.MoveSlot(slot, to)
				require.NoError(c.T, send(c, key, call))
				require.Equal(c.T, "2", c.Value(key))
			})
		})
	}
}

func TestFlushByAnotherClientFailsNoCall(t *testing.T) {
	for name, send := range callFaces {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				key, script := harness.KeyOn(0, "n"), harness.IncrementScript
				if strings.HasPrefix(name, "transaction") {
					script = longScript
				}
				call := []any{"evalsha", c.Client.ScriptLoad(c.Context(), script).Val(), 1, key}
				require.NoError(c.T, send(c, key, call))
				c.MustDo(c.Masters()[0], "script", "flush")
				c.MustDo(c.Masters()[0], "set", key, 0)
				require.NoError(c.T, send(c, key, call))
				require.Equal(c.T, "1", c.Value(key))
			})
		})
	}
}

// Redis 6.2 replicates a load even if the transaction behind it does not run.
func TestCostlyLoadIsNotRepeatedAfterAConflict(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, key := c.Context(), harness.KeyOn(0, "n")
		client := connectToVersion(c, "6.2.6")
		call := []any{"evalsha", client.ScriptLoad(ctx, longScript).Val(), 1, key}
		loads := c.CountRequests(clustertest.Selector{Command: "script load"})
		for range 20 {
			require.Equal(c.T, redis.TxFailedErr, client.Watch(ctx, func(tx *redis.Tx) error {
				c.MustDo(c.Masters()[0], "set", key, 0)
				_, err := tx.TxPipelined(ctx, callAndGet(c, key, call))
				return err
			}, key))
		}
		require.LessOrEqual(c.T, loads.Hits(), 1)
	})
}

// On Kvrocks, SCRIPT LOAD makes every open WATCH fail, also that of its own connection.
func TestOnlyAMissingScriptIsLoadedOnKvrocks(t *testing.T) {
	for name, send := range callFaces {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				c.Client = connectToVersion(c, "4.0.0")
				key := harness.KeyOn(0, "n")
				call := []any{"evalsha", c.Client.ScriptLoad(c.Context(), harness.IncrementScript).Val(), 1, key}
				loads := c.CountRequests(clustertest.Selector{Command: "script load"})
				for range 3 {
					require.NoError(c.T, send(c, key, call))
					time.Sleep(100 * time.Millisecond) // virtual time
				}
				require.Zero(c.T, loads.Hits())

				c.MustDo(c.Masters()[0], "script", "flush")
				require.NoError(c.T, send(c, key, call))
				require.Equal(c.T, "4", c.Value(key))
			})
		})
	}
}
