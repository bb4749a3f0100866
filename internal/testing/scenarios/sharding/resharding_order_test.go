//go:build integration

package sharding_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// commands makes a command of each line. The sign @ stands for the hash tag of slot 0.
func commands(lines ...string) (cmds []redis.Cmder) {
	for _, line := range lines {
		var args []any
		for word := range strings.FieldsSeq(strings.ReplaceAll(line, "@", harness.KeyIn(0, ""))) {
			args = append(args, word)
		}
		cmds = append(cmds, redis.NewCmd(context.Background(), args...))
	}
	return cmds
}

// mustPipeline returns the replies to a pipeline.
func mustPipeline(c *harness.Cluster, lines ...string) (replies []any) {
	c.T.Helper()
	cmds := commands(lines...)
	_ = sendThrough(c.Client.Pipeline)(c.Context(), cmds)
	for _, cmd := range cmds {
		require.NoError(c.T, cmd.Err(), cmd.Args())
		replies = append(replies, cmd.(*redis.Cmd).Val())
	}
	return replies
}

// openSlotFor leaves slot 0 open for some virtual time.
func openSlotFor(c *harness.Cluster, d time.Duration) {
	c.OpenSlot(0, 0)
	c.Callers.Go(func() {
		time.Sleep(d)
		require.NoError(c.T, c.FinishMigration(c.Context(), 0))
	})
}

func TestOvertakenCommandFailsAloneAndNamesTheRemedy(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mustPipeline(c, "set @a old")
		openSlotFor(c, time.Second)
		cmds := commands("del @a @b", "set @a new", "multi", "incr @n", "exec")
		_ = sendThrough(c.Client.Pipeline)(c.Context(), cmds)
		require.Equal(c.T, slotmesh.NotExecuted, slotmesh.OutcomeOf(cmds[0].Err()))
		require.True(c.T, redis.IsTryAgainError(cmds[0].Err()))
		require.ErrorContains(c.T, cmds[0].Err(), "TxPipeline")
		require.Equal(c.T, []any{"new", "1"}, mustPipeline(c, "get @a", "get @n"))
	})
}

func TestCommandsBehindARefusedOneWaitWithinOneLimit(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.OpenSlot(0, 0)
		cmds, began := commands("mset @a 1 @b 1", "mset @b 2 @c 2", "mset @c 3 @d 3"), time.Now()
		_ = sendThrough(c.Client.Pipeline)(slotmesh.WithMaxWait(c.Context(), time.Second), cmds)
		require.InDelta(c.T, time.Second, time.Since(began), float64(100*time.Millisecond))
		for _, cmd := range cmds {
			require.True(c.T, redis.IsTryAgainError(cmd.Err()), cmd)
		}
	})
}

func TestPostponedCommandOfALargeBatchIsNotOvertaken(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		openSlotFor(c, 3*time.Second)
		_, err := batch.Do(c.Context(), c.Client, commands("mset @a 1 @b 1", "append @a 2", "append @a 3"), batch.WithLimits(batch.Limits{Keys: 2}))
		require.NoError(c.T, err)
		require.Equal(c.T, []any{"123"}, mustPipeline(c, "get @a"))
	})
}

func TestKeysWithoutACommonTagAreNeverOvertaken(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mustPipeline(c, "set @a old")
		c.OpenSlot(0, 0)
		got := mustPipeline(c, "mset @a 1 "+otherTagOf(0)+" 2 x 3", "append @a 4", "mget @a "+otherTagOf(0)+" x", "del @a")
		require.Equal(c.T, []any{"OK", int64(2), []any{"14", "2", "3"}, int64(1)}, got)
	})
}

func TestOvertakenKeysWithACommonTagFailTogether(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mustPipeline(c, "set @a old")
		c.OpenSlot(0, 0)
		var partial *batch.PartialError
		require.ErrorAs(c.T, sendThrough(c.Client.Pipeline)(c.Context(), commands("mset @a 1 @b 2 x 3", "append @a 4")), &partial)
		require.Len(c.T, partial.Failed, 2)
		require.Equal(c.T, slotmesh.NotExecuted, partial.Failed[0].Outcome)
		require.Equal(c.T, []any{[]any{"old4", nil, "3"}}, mustPipeline(c, "mget @a @b x"))
	})
}

func TestLongChainAcrossSlotsIsNotOvertakenWhileItsSlotIsOpen(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mustPipeline(c, "set @a old")
		c.OpenSlot(0, 0)
		got := mustPipeline(c, slices.Repeat([]string{"mget @a " + otherTagOf(0) + " x", "append @a ."}, 20)...)
		require.Equal(c.T, []any{"old" + strings.Repeat(".", 19), nil, nil}, got[38])
	})
}

func TestMessageDoesNotOvertakeAWriteToTheKeyOfItsName(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.OpenSlot(0, 0)
		require.Equal(c.T, []any{"OK", int64(0), "1"}, mustPipeline(c, "set @a 1", "spublish @a changed", "get @a"))
	})
}

func TestFailedReadOfAllKeysDoesNotStopWritesToHealthyShards(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		mustPipeline(c, "dbsize")
		require.NoError(c.T, c.Faults.Kill(c.Masters()[2]))
		cmds := commands("dbsize", "set @a 1")
		_ = sendThrough(c.Client.Pipeline)(slotmesh.WithMaxWait(c.Context(), time.Second), cmds)
		require.Error(c.T, cmds[0].Err())
		require.NoError(c.T, cmds[1].Err())
	})
}

func TestRoundTripsOfDependentCommands(t *testing.T) {
	moved := func(c *harness.Cluster) { c.MoveSlot(0, c.Masters()[1]) }
	open := func(c *harness.Cluster) { c.OpenSlot(0, 2) }
	pairs := slices.Repeat([]string{"mset @a 1 @b 2", "expire @a 60"}, 50)
	for name, test := range map[string]struct {
		before       func(*harness.Cluster)
		lines        []string
		trips, msets int
	}{
		"one slot":                      {nil, pairs, 1, 50},
		"after a move":                  {moved, pairs, 2, 100},
		"the same keys in an open slot": {open, slices.Repeat(pairs[:1], 50), 2, 100},
		"one slot by chance":            {nil, []string{"mset @a 1 " + otherTagOf(0) + " 2 x 3", "expire @a 60"}, 1, 0},
		"common tag":                    {nil, []string{"mset @a 1 @b 2 x 3", "expire x 60", "expire @c 60"}, 1, 1},
		"a long chain":                  {nil, slices.Repeat([]string{"mset @a 1 @b 2 x 3", "expire @a 60"}, 50), 1, 50},
		"reads of all keys":             {nil, []string{"keys *", "get @a", "dbsize"}, 4, 0}, // both ask for further masters, and KEYS for moving slots
		"common tags and conflicts":     {nil, []string{"mset @a 1 @b 2 x 3", "del @a", "mset {y}a 1 {y}b 2 x 3", "del {y}a"}, 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				c.SetLatency(10 * time.Millisecond)
				c.OpenConnections(c.Client)
				began := time.Now()
				mustPipeline(c, "mset @a 0 @b 0")
				trip := time.Since(began)
				mustPipeline(c, test.lines...) // opens the connections for these kinds of commands
				if test.before != nil {
					test.before(c)
				}
				msets, multis := c.CountRequests(clustertest.Selector{Command: "mset"}), c.CountRequests(clustertest.Selector{Command: "multi"})
				began = time.Now()
				mustPipeline(c, test.lines...)
				require.EqualValues(c.T, test.trips, time.Since(began)/trip)
				require.EqualValues(c.T, test.msets, msets.Hits())
				require.Zero(c.T, multis.Hits())
			})
		})
	}
}

func TestBlockingCommandDoesNotDelayAnEarlierOneAtAnotherNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Callers.Go(func() {
			mustPipeline(c, "blpop @jobs 0")
			mustPipeline(c, "rpush answers done")
		})
		mustPipeline(c, "mset @a 1 @b 2 x 3", "expire @a 60", "rpush @jobs a", "blpop answers 5")
	})
}

func TestCommandWithoutKeysDoesNotOvertakeASplitCommand(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		got := mustPipeline(c, "del @a @b x", "set @a new", "eval return(redis.call('dbsize')) 0")
		require.Equal(c.T, int64(1), got[2])
	})
}

func TestCommandThatTheServerLacksOvertakesNothing(t *testing.T) {
	for _, newer := range []string{"hexpire @h 60 fields 1 f", "hlen @h option"} {
		harness.Embedded(t, func(c *harness.Cluster) {
			c.OpenSlot(0, 0)
			cmds := commands("hset @h f v", newer)
			_ = sendThrough(c.Client.Pipeline)(c.Context(), cmds)
			require.NoError(c.T, cmds[0].Err())
			require.Error(c.T, cmds[1].Err())
		})
	}
}

func TestCommandForAllKeysKeepsItsPlaceBesideARedirect(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.OpenSlot(0, 0)
		got := mustPipeline(c, "set @a 1", "dbsize", "set @b 1", "flushall", "set @c 1", "keys *")
		require.Equal(c.T, []any{"OK", int64(1), "OK", "OK", "OK", []any{harness.KeyIn(0, "c")}}, got)
	})
}

func TestRefusedFlushRemovesNoLaterWrite(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.AnswerErrors(clustertest.Selector{Command: "flushdb"}, harness.Loading, harness.Loading, harness.Loading)
		mustPipeline(c, "flushdb", "set @a 1")
		require.Equal(c.T, "1", c.Value(harness.KeyIn(0, "a")))
	})
}

func TestWaitBehindAScriptCountsTheWritesAtBothNodesWithoutMulti(t *testing.T) {
	for alone, want := range []int64{0, 0, 1} { // which master lacks its replica: the source, the target, another master
		harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
			mustPipeline(c, "set @a 1")
			c.OpenSlot(0, 0)
			require.NoError(c.T, c.Faults.Kill(c.Faults.Replicas(c.Masters()[alone])[0]))
			multis := c.CountRequests(clustertest.Selector{Command: "multi"})
			got := mustPipeline(c, "eval return(redis.call('incr',KEYS[1])) 1 @a", "incr @b", "wait 1 100")
			require.Equal(c.T, []any{int64(2), int64(1), want}, got)
			require.Zero(c.T, multis.Hits())
		})
	}
}

func TestWaitBehindAScriptIsUnknownIfItsReplyIsLost(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		cmds := commands("eval return(redis.call('incr',KEYS[1])) 1 @a", "incr @a", "wait 1 0")
		_ = sendThrough(c.Client.Pipeline)(c.Within(time.Second), cmds)
		require.Equal(c.T, int64(2), cmds[1].(*redis.Cmd).Val())
		harness.RequireUnknown(c.T, cmds[2].Err())
	})
}
