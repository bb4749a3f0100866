//go:build integration

package sharding_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// runLines runs a pipeline of commands that are separated by commas.
func runLines(c *harness.Cluster, lines string) []redis.Cmder {
	p := c.Client.Pipeline()
	for line := range strings.SplitSeq(lines, ",") {
		var args []any
		for word := range strings.FieldsSeq(line) {
			args = append(args, word)
		}
		p.Do(c.Context(), args...)
	}
	cmds, _ := p.Exec(c.Context())
	return cmds
}

func TestWaitIsRefusedIfAWriteHasUsedAnotherConnection(t *testing.T) {
	for _, lines := range []string{"multi, set k v, exec, get k, wait 0 1", "set k v, multi, get k, exec, wait 0 1"} {
		harness.Embedded(t, func(c *harness.Cluster) {
			require.ErrorIs(c.T, runLines(c, lines)[4].Err(), slotmesh.ErrUnsupported, lines)
			require.Equal(c.T, "v", c.Value("k"))
		})
	}
}

func TestWrongCommandBeforeWaitFailsAlone(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		cmds := runLines(c, "set k v, set k, wait 0 1")
		require.NoError(c.T, cmds[0].Err())
		require.ErrorContains(c.T, cmds[1].Err(), "wrong number of arguments")
		require.NoError(c.T, cmds[2].Err())
		require.Equal(c.T, "v", c.Value("k"))
	})
}

func TestNothingRunsBehindARefusedSelectOrWatch(t *testing.T) {
	for _, lines := range []string{"select 1, set k v, select 0", "watch k, multi, set k v, exec", "multi, get k, exec, select 1, set k v"} {
		harness.Embedded(t, func(c *harness.Cluster) {
			for _, cmd := range runLines(c, lines) {
				require.ErrorIs(c.T, cmd.Err(), slotmesh.ErrUnsupported, lines)
			}
			require.Zero(c.T, c.Client.Exists(c.Context(), "k").Val())
		})
	}
}

func TestWriteKeepsItsReplyIfTheWaitBehindItIsCancelled(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, p := c.Within(time.Second), c.Client.Pipeline()
		require.NoError(c.T, c.Client.RPush(ctx, "jobs", "job").Err())
		job, wait := p.LPop(ctx, "jobs"), p.Do(ctx, "wait", 1, 0)
		_, _ = p.Exec(ctx)
		require.Equal(c.T, "job", job.Val())
		harness.RequireUnknown(c.T, wait.Err())
	})
}

func TestErrorReplyDoesNotHideAWriteThatMayStillRun(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "append"}, Delay: 10 * time.Second})
		cmds := runLines(c, "set {k}text text, incr {k}text, append k first, multi, set k second, exec")
		harness.RequireUnknown(c.T, cmds[2].Err())
		require.True(c.T, slotmesh.SafeToRetry(cmds[4].Err()), "%v", cmds[4])
	})
}

func TestPopBeforeWaitFollowsAsk(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, jobs := c.Context(), harness.KeyOn(0, "jobs")
		require.NoError(c.T, c.Faults.BeginMigration(ctx, harness.SlotOn(0), c.Masters()[1]))
		require.NoError(c.T, c.Client.RPush(ctx, jobs, "job").Err())
		cmds := runLines(c, "blpop "+jobs+" 5, wait 0 1")
		require.Equal(c.T, []any{jobs, "job"}, cmds[0].(*redis.Cmd).Val())
		require.NoError(c.T, cmds[1].Err())
	})
}
