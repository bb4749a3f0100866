package wholecluster_test

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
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
