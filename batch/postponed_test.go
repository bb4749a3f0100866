package batch_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

// A call with a deadline and several rounds retries a round for one second. It then postpones the failed keys until
// its other rounds have ended.

// refuseAsLoading answers all matching requests with LOADING.
func (c *largeCall) refuseAsLoading(match clustertest.Selector) *clustertest.ActiveFault {
	return c.Fault(clustertest.Fault{
		Match: match, Count: -1, Kind: clustertest.Answer, Reply: "-LOADING Redis is loading the dataset in memory\r\n",
	})
}

func TestPostponedWriteThatMayHaveRunStaysUnknown(t *testing.T) {
	runLargeCall(t, "the reply is lost, and all retries are refused", func(c *largeCall) {
		ctx := slotmesh.Idempotent(c.within(3 * time.Second))
		c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set", Key: "a"}, Kind: clustertest.ResetReply})
		c.refuseAsLoading(clustertest.Selector{Command: "set", Key: "a"})
		cmds := []redis.Cmder{redis.NewStatusCmd(ctx, "set", "a", "v"), redis.NewStatusCmd(ctx, "set", "b", "v")}

		done, err := batch.Do(ctx, c.client, cmds, batch.WithStrategy(batch.Serial))
		require.Equal(c, "v", c.client.Get(c.Context(), "a").Val(), "the first attempt has run")
		require.Equal(c, routing.Unknown, done.Outcome(0), "%v", err)
		require.Equal(c, routing.Unknown, routing.OutcomeOf(cmds[0].Err()))
		require.False(c, routing.SafeToRetry(err))
		require.NoError(c, done.Err(1))
	})
}

func TestLaterCommandDoesNotOvertakeAPostponedOne(t *testing.T) {
	runLargeCall(t, "only the first command is refused", func(c *largeCall) {
		ctx := c.within(time.Minute)
		time.AfterFunc(3*time.Second, c.refuseAsLoading(clustertest.Selector{Command: "set"}).Remove)
		cmds := []redis.Cmder{redis.NewStatusCmd(ctx, "set", "a", "first"), redis.NewIntCmd(ctx, "append", "a", ", second")}

		_, err := batch.Do(ctx, c.client, cmds, batch.WithStrategy(batch.Serial))
		require.NoError(c, err)
		require.Equal(c, "first, second", c.client.Get(ctx, "a").Val())
	})
}
