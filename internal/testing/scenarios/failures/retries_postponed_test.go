//go:build integration

package failures_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestPostponedIdempotentWriteRunsBeforeLaterCommands(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := slotmesh.Idempotent(c.Context())
		resets := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set"}, Count: -1, Kind: clustertest.Reset})
		time.AfterFunc(3*time.Second, resets.Remove)
		get := redis.NewStringCmd(ctx, "get", "k")
		_, err := batch.Do(ctx, c.Client, []redis.Cmder{redis.NewCmd(ctx, "set", "k", "new"), get}, batch.WithStrategy(batch.Serial))
		require.NoError(c.T, err)
		require.NoError(c.T, get.Err())
		require.Equal(c.T, "new", get.Val())
	})
}

func TestRetryOfABatchRepeatsAnIdempotentWrite(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set"}, Kind: clustertest.Reset})
		results, err := batch.Do(ctx, c.Client, []redis.Cmder{redis.NewCmd(ctx, "set", "k", "new")})
		require.Error(c.T, err)
		require.Error(c.T, results.Retry(ctx, c.Client))
		require.NoError(c.T, results.Retry(slotmesh.Idempotent(ctx), c.Client))
	})
}

func TestLongOutageOfOneNodeLeavesRetriesForAnother(t *testing.T) {
	for _, deadline := range []bool{false, true} {
		harness.Embedded(t, func(c *harness.Cluster) {
			c.AnswerAll(clustertest.Selector{Addr: c.Masters()[0], Command: "exists"}, harness.Loading)
			ctx, other := c.T.Context(), clustertest.Selector{Addr: c.Masters()[1], Command: "exists"}
			if deadline {
				ctx = c.Within(20 * time.Second)
				time.AfterFunc(8*time.Second, c.AnswerAll(other, harness.Loading).Remove)
			} else {
				c.AnswerErrors(other, harness.Loading, harness.Loading)
			}
			results, err := batch.Exists(ctx, c.Client, spreadKeys(12), batch.WithStrategy(batch.Serial))
			require.Error(c.T, err)
			for i := range results.Len() {
				require.Equal(c.T, i%3 == 0, results.Err(i) != nil, "key %d, deadline: %v", i, deadline)
			}
		})
	}
}

func TestOnlyPostponedKeysAreSentAgain(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		full := c.AnswerAll(clustertest.Selector{Addr: c.Masters()[0], Command: "exists"}, "OOM command not allowed when used memory > 'maxmemory'.")
		time.AfterFunc(3*time.Second, c.AnswerAll(clustertest.Selector{Addr: c.Masters()[1], Command: "exists"}, harness.Loading).Remove)
		results, err := batch.Exists(c.Context(), c.Client, spreadKeys(6), batch.WithStrategy(batch.Serial))
		require.Error(c.T, err)
		require.NoError(c.T, results.Err(1))
		require.Equal(c.T, 2, full.Hits())
	})
}

func TestCommandThatABatchSkipsHasItsOwnError(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Kill(c.Masters()[0]))
		ctx, key := c.T.Context(), harness.KeyOn(0, "n")
		cmds := []redis.Cmder{redis.NewIntCmd(ctx, "incr", key), redis.NewIntCmd(ctx, "incr", key)}
		_, err := batch.Do(ctx, c.Client, cmds, batch.WithStrategy(batch.Serial))
		require.Error(c.T, err)
		for _, cmd := range cmds {
			require.True(c.T, slotmesh.SafeToRetry(cmd.Err()), "%v", cmd.Err())
		}
	})
}

// Retry must not resend a write that may already have run. This also applies when Retry postpones other keys of the
// same batch and resends them later.
func TestRetryWithPostponedKeysDoesNotRepeatAnUnknownWrite(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		first := clustertest.Selector{Addr: c.Masters()[0], Command: "set"}
		resets := c.Faults.Fault(clustertest.Fault{Match: first, Count: -1, Kind: clustertest.Reset})
		loading := c.AnswerAll(clustertest.Selector{Addr: c.Masters()[1], Command: "set"}, harness.Loading)
		time.AfterFunc(1500*time.Millisecond, func() {
			resets.Remove()
			assert.NoError(c.T, c.Kill(first.Addr))
		})
		pairs := []batch.Pair{{Key: harness.KeyOn(0, "a"), Value: "1"}, {Key: harness.KeyOn(1, "b"), Value: "1"}, {Key: harness.KeyOn(1, "c"), Value: "1"}}
		results, err := batch.MSet(slotmesh.Idempotent(c.Within(5*time.Second)), c.Client, pairs, batch.WithStrategy(batch.Serial))
		require.Error(c.T, err)
		require.Equal(c.T, slotmesh.Unknown, results.Outcome(0))

		require.NoError(c.T, c.Restart(c.Context(), first.Addr))
		sets := c.CountRequests(first)
		time.AfterFunc(3*time.Second, loading.Remove)
		err = results.Retry(c.Context(), c.Client)
		require.Zero(c.T, sets.Hits())
		require.Error(c.T, err)
		require.NoError(c.T, results.Err(1))
		require.NoError(c.T, results.Err(2))
	})
}
