package routing

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// A command that cannot be routed fails without being sent. The other commands in its pipeline are still executed.
func TestCommandThatCannotBeRoutedIsNotSent(t *testing.T) {
	for name, test := range map[string]struct {
		cmd  *redis.Cmd
		want error
		text []string
	}{
		"two slots":       {newCmd("rename", "{a}x", "{b}y"), ErrCrossSlot, []string{"argument 1", "argument 2"}},
		"two slots, mget": {newCmd("mget", "{a}x", "{b}y"), ErrCrossSlot, []string{"argument 1", "argument 2"}},
		"eval":            {newCmd("eval", "return 1", 2, "{a}x", "{b}y"), ErrCrossSlot, nil},
		"one node only":   {newCmd("client", "id"), ErrUnsupported, []string{"client id", "ForEachMaster", "MasterForKey"}},
		"reset":           {newCmd("reset"), ErrUnsupported, nil},
		"empty":           {newCmd(), nil, []string{"empty command"}},
		"bad argument":    {newCmd("get", struct{}{}), nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newCluster(t, 2)
			r := cluster.router(t)
			good := incr(cluster.key(1))
			err := r.ProcessPipeline(t.Context(), []redis.Cmder{test.cmd, good})
			require.Error(t, err)
			require.ErrorIs(t, err, test.cmd.Err())
			requireOutcome(t, Unknown, err)
			err = test.cmd.Err()
			requireOutcome(t, NotExecuted, err)
			require.False(t, SafeToRetry(err) && test.want != nil)
			if test.want != nil {
				require.ErrorIs(t, err, test.want)
			}
			for _, text := range test.text {
				require.ErrorContains(t, err, text)
			}
			require.NoError(t, good.Err())
			require.Empty(t, cluster.nodes[0].requests())
			require.Len(t, cluster.nodes[1].requests(), 1)
		})
	}
}

func TestCrossSlotErrorShortensLongKeys(t *testing.T) {
	cluster := newCluster(t, 1)
	r := cluster.router(t)
	err := r.Process(t.Context(), newCmd("rename", make([]byte, 1<<20), "y"))
	require.ErrorIs(t, err, ErrCrossSlot)
	require.Less(t, len(err.Error()), 1000)
}

func TestArgumentThatCannotBeEncodedFailsOnlyItsCommand(t *testing.T) {
	cluster := newCluster(t, 3)
	r := cluster.router(t)
	a, b, c := incr(cluster.key(0)), incr("{"+cluster.key(0)+"}x"), incr(cluster.key(1))
	bad := redis.NewStatusCmd(t.Context(), "set", cluster.key(0), struct{}{})
	err := r.ProcessPipeline(t.Context(), []redis.Cmder{a, bad, b, c})
	var e *Error
	require.ErrorAs(t, bad.Err(), &e)
	require.Equal(t, NotExecuted, e.Outcome)
	require.ErrorContains(t, err, "argument 2")
	require.ErrorIs(t, err, bad.Err())
	for _, cmd := range []redis.Cmder{a, b, c} {
		require.NoError(t, cmd.Err())
	}
}
