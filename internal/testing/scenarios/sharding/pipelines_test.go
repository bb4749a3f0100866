//go:build integration

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// standalone runs a test in virtual time. c.Client and c.Faults belong to a standalone server.
func standalone(t *testing.T, test func(c *harness.Cluster)) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		c.Faults = clustertest.Start(c.T, clustertest.Config{Standalone: true, InMemory: true})
		c.Client = slotmesh.NewClient(&redis.Options{Addr: c.Faults.Addr(), Dialer: c.Faults.Dialer})
		defer c.Client.Close()
		test(c)
	})
}

func TestCancelledPipelineArrivesWhole(t *testing.T) {
	cancelHalfway := func(c *harness.Cluster, lines ...string) {
		mustPipeline(c, lines...) // opens the connections
		require.NoError(c.T, c.Faults.Latency(c.Faults.Masters()[0], 20*time.Millisecond))
		ctx, cancel := context.WithCancel(c.Context())
		time.AfterFunc(5*time.Millisecond, cancel)
		require.NoError(c.T, sendThrough(c.Client.Pipeline)(ctx, commands(lines...)))
		require.Positive(c.T, mustPipeline(c, "ttl @a")[0])
	}
	harness.Embedded(t, func(c *harness.Cluster) { cancelHalfway(c, "mset @a 1 @b 2 x 3", "expire @a 60") })
	standalone(t, func(c *harness.Cluster) { cancelHalfway(c, "flushdb", "set @a 1 ex 60") })
}

func TestStalledMasterKeepsNoCommandFromAnother(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.OpenConnections(c.Client)
		defer c.PauseNodes(c.Masters()[2])()
		require.Error(c.T, sendThrough(c.Client.Pipeline)(c.Within(200*time.Millisecond), commands("mset @a 1 @b 2 x 3", "msetex 1 y 1 nx", "expire @a 60")))
		require.Positive(c.T, mustPipeline(c, "ttl @a")[0])
	})
}

func TestCommandForAllKeysKeepsItsPlaceOnAStandaloneServer(t *testing.T) {
	for _, lines := range [][]string{{"flushdb", "set a 1"}, {"set a 1", "flushall"}, {"set a 1", "dbsize"}, {"keys *", "set a 1"}} {
		standalone(t, func(c *harness.Cluster) {
			cmds := commands(lines...)
			c.AnswerErrors(clustertest.Selector{Command: cmds[0].Name()}, harness.Loading)
			require.EqualError(c.T, sendThrough(c.Client.Pipeline)(c.Context(), cmds), harness.Loading, "overtaken")
			for _, cmd := range cmds {
				c.AnswerErrors(clustertest.Selector{Command: cmd.Name()}, harness.Loading)
			}
			mustPipeline(c, lines...)
		})
	}
}

func TestReadAfterARetriedWriteDoesNotKeepItsStaleReply(t *testing.T) {
	standalone(t, func(c *harness.Cluster) {
		mustPipeline(c, "set a old")
		c.AnswerErrors(clustertest.Selector{Command: "set"}, readOnly)
		cmds := commands("set a new", "mget a b", "eval return(1) 1 b")
		require.Error(c.T, sendThrough(c.Client.Pipeline)(c.Context(), cmds))
		require.NoError(c.T, cmds[0].Err())
		require.ErrorContains(c.T, cmds[1].Err(), "READONLY")
	})
}

func TestWaitingCommandIsNotSentAfterALostWrite(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mustPipeline(c, "mset @a 0 @b 0")
		_, to := c.OpenSlot(0, 2)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: to, Command: "mset"}, Kind: clustertest.ResetReply})
		cmds := commands("mset @a 1 @b 1", "set @a 2")
		require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(sendThrough(c.Client.Pipeline)(c.Context(), cmds)))
		require.Equal(c.T, slotmesh.NotExecuted, slotmesh.OutcomeOf(cmds[1].Err()))
		require.Equal(c.T, []any{"1"}, mustPipeline(c, "get @a"))
	})
}

func TestReadThatIsCutIntoKeysStaysAtTheMaster(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Faults.Lag(c.Faults.Replicas(c.Masters()[0])[0]))
		cmds := commands("set @a 1", "mget @a "+otherTagOf(0)+" x", "set @a 2")
		require.NoError(c.T, sendThrough(c.Client.Pipeline)(slotmesh.WithReadFrom(c.Context(), slotmesh.ReadReplica), cmds))
		require.Equal(c.T, []any{"1", nil, nil}, cmds[1].(*redis.Cmd).Val())
	})
}

// The master of the keys x and y is down, and APPEND is refused.
func TestErrorOfAPipelineDescribesAllItsCommands(t *testing.T) {
	for pipeline, want := range map[string]slotmesh.Outcome{
		"set x 1; set y 1":            slotmesh.NotExecuted,
		"set x 1; get @a":             slotmesh.NotExecuted,
		"multi; set x 1; exec; get y": slotmesh.NotExecuted,
		"append @a 1; get @b":         slotmesh.NotExecuted,
		"set x 1; incr @n":            slotmesh.Unknown,
		"incr @n; get x":              slotmesh.Unknown,
		"set x 1; publish @news 1":    slotmesh.Unknown,
		"mset x 1 y 1; incr @n":       slotmesh.Unknown,
		"mget {x}a {x}b; incr @n":     slotmesh.Unknown,
		"set x 1; mset @a 1 y 1":      slotmesh.Unknown,
		"append @a 1; incr @n":        slotmesh.Unknown,
		"rename @a x; incr @n":        slotmesh.Unknown,
		"rename @a @b; set x 1":       slotmesh.Unknown,
		"rename @a @b; incr @n":       slotmesh.Done,
	} {
		harness.Embedded(t, func(c *harness.Cluster) {
			require.NoError(c.T, c.Kill(c.Masters()[2]))
			c.AnswerAll(clustertest.Selector{Command: "append"}, harness.Loading)
			cmds := commands(strings.Split(pipeline, ";")...)
			err := sendThrough(c.Client.Pipeline)(slotmesh.WithMaxWait(c.Context(), 0), cmds)
			require.Equal(c.T, want, slotmesh.OutcomeOf(err), pipeline)
			require.Equal(c.T, want == slotmesh.NotExecuted, slotmesh.SafeToRetry(err), pipeline)

			first := cmds[slices.IndexFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Err() != nil })].Err()
			require.NotEqual(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(first), pipeline)
			require.ErrorIs(c.T, err, first, pipeline)
			require.Equal(c.T, errors.As(first, new(*batch.PartialError)), errors.As(err, new(*batch.PartialError)), pipeline)
			if _, isReply := first.(redis.Error); isReply {
				require.EqualError(c.T, err.(redis.Error), first.Error())
			} else {
				require.Equal(c.T, want, err.(*slotmesh.Error).Outcome, pipeline)
			}
		})
	}
}

func TestRefusalAfterAWriteIsUnknownInWatchAndThroughBridges(t *testing.T) {
	for _, refusal := range []string{outOfMemory, harness.Busy} {
		harness.Embedded(t, func(c *harness.Cluster) {
			c.AnswerAll(clustertest.Selector{Command: "append"}, refusal)
			send := func(via redis.Cmdable) error {
				return sendThrough(via.Pipeline)(c.T.Context(), commands("incr @n", "append @a 1"))
			}
			bridge, clusterBridge := redis.NewClient(c.Client.RedisOptions()), redis.NewClusterClient(c.Client.RedisClusterOptions())
			defer bridge.Close()
			defer clusterBridge.Close()
			ctx, key := c.Context(), harness.KeyIn(0, "a")
			var inWatch error
			ofWatch := c.Client.Watch(ctx, func(tx *redis.Tx) error {
				inWatch = send(tx)
				return tx.Append(ctx, key, "1").Err()
			}, key)
			ofBridgedWatch := bridge.Watch(c.T.Context(), func(tx *redis.Tx) error {
				return errors.Join(tx.Incr(ctx, key).Err(), tx.Append(c.T.Context(), key, "1").Err())
			}, key)
			for i, err := range []error{inWatch, ofWatch, ofBridgedWatch, send(bridge), send(clusterBridge)} {
				require.True(c.T, redis.HasErrorPrefix(err, refusal), "%d: %v", i, err)
				require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(err), i)
				require.False(c.T, slotmesh.SafeToRetry(err), i)
			}
			require.EqualError(c.T, sendThrough(bridge.Pipeline)(c.T.Context(), commands("append @a 1", "append @b 1")), refusal)
		})
	}
}

func TestLargeBatchSkipsTheKeyOfALostWrite(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, a := c.Context(), harness.KeyIn(0, "a")
		loseReply := clustertest.Fault{Match: clustertest.Selector{Key: a}, Kind: clustertest.ResetReply}
		want := []slotmesh.Outcome{slotmesh.Unknown, slotmesh.Done, slotmesh.NotExecuted}

		c.Faults.Fault(loseReply)
		done, _ := batch.Do(ctx, c.Client, commands("set @a 1", "set @b 2", "mset @c 3 @a 3"), batch.WithLimits(batch.Limits{Keys: 1}))
		require.Error(c.T, done.Retry(ctx, c.Client))
		require.Equal(c.T, want, []slotmesh.Outcome{done.Outcome(0), done.Outcome(1), done.Outcome(2)})
		require.NoError(c.T, done.Retry(slotmesh.Idempotent(ctx), c.Client))
		require.Equal(c.T, "3", c.Value(a))

		c.Faults.Fault(loseReply)
		var got []slotmesh.Outcome
		pairs := []batch.Pair{{Key: a, Value: "4"}, {Key: harness.KeyIn(0, "b"), Value: "5"}, {Key: a, Value: "6"}}
		for _, err := range batch.MSetSeq(ctx, c.Client, slices.Values(pairs), batch.WithWindow(1)) {
			got = append(got, slotmesh.OutcomeOf(err))
		}
		require.Equal(c.T, want, got)
	})
}

// The work of a round is linear in the length of its pipeline, so the number of rounds must not grow with that length.
func TestSized_RoundTripsDoNotGrowWithThePipeline(t *testing.T) {
	const oneSlot, crossSlot = "mset @a# 1 @b# 2; expire @a# 600", "mset @a# 1 @b# 2 x 3; expire @a# 600"
	open := func(percent int) func(*harness.Cluster, int) {
		return func(c *harness.Cluster, keys int) { c.OpenSlot(0, keys*percent/100) }
	}
	refuse := func(text string) func(*harness.Cluster, int) {
		return func(c *harness.Cluster, _ int) {
			c.AnswerAll(clustertest.Selector{Command: "mset"}, text)
			c.AnswerAll(clustertest.Selector{Command: "expire"}, text)
		}
	}
	lengths := []int{100, 1000}
	if integration.Soak() {
		lengths = append(lengths, 10_000)
	}
	for name, test := range map[string]struct {
		row      string
		event    func(c *harness.Cluster, keys int)
		succeeds bool
	}{
		"MOVED":                  {oneSlot, func(c *harness.Cluster, _ int) { c.MoveSlot(0, c.Masters()[1]) }, true},
		"ASK":                    {oneSlot, open(100), true},
		"ASK, cross-slot":        {crossSlot, open(100), true},
		"half moved":             {oneSlot, open(50), false},
		"half moved, cross-slot": {crossSlot, open(50), false},
		"TRYAGAIN at the target": {"mset @c# 1 @d# 2; expire @c# 600", open(0), false},
		"TRYAGAIN in a chain":    {"mset @a# 1 @c 2; mset @b# 1 @c 2", open(0), false},
		"TRYAGAIN for a second":  {"mset @a# 1 @c 2; mset @b# 1 @c 2", func(c *harness.Cluster, _ int) { openSlotFor(c, time.Second) }, true},
		"LOADING":                {oneSlot, refuse(harness.Loading), false},
		"CLUSTERDOWN":            {oneSlot, refuse(harness.ClusterDown), false},
		"READONLY":               {oneSlot, refuse(readOnly), false},
		"OOM":                    {oneSlot, refuse(outOfMemory), false},
	} {
		for _, n := range lengths {
			t.Run(fmt.Sprint(name, "/", n), func(t *testing.T) {
				harness.Embedded(t, func(c *harness.Cluster) {
					rows := func(row string) (lines []string) {
						for i := range n / 2 {
							lines = append(lines, strings.Split(strings.ReplaceAll(row, "#", fmt.Sprint(i)), ";")...)
						}
						return lines
					}
					mustPipeline(c, rows(oneSlot)...)
					test.event(c, n)
					before := c.Client.Stats().Exchanges
					err := sendThrough(c.Client.Pipeline)(slotmesh.WithMaxWait(c.Context(), 2*time.Second), commands(rows(test.row)...))
					trips := c.Client.Stats().Exchanges - before
					c.T.Logf("%d round trips", trips)
					require.Less(c.T, int(trips), 45)
					if test.succeeds {
						require.NoError(c.T, err)
					}
				})
			})
		}
	}
}
