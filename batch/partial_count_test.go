package batch_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
)

// A hook sees one MSET for all keys, and its status reply does not say which keys were written.
func TestMSetBehindAHookCountsOnlyTheWrittenKeys(t *testing.T) {
	runLargeCall(t, "one key is refused", func(c *largeCall) {
		c.client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error { return send() }))
		c.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "set", Key: "b"}, Kind: clustertest.Answer, Reply: "-" + string(errOOM) + "\r\n",
		})
		done, err := batch.MSet(c.Context(), c.client, []batch.Pair{{Key: "a"}, {Key: "b"}, {Key: "c"}})
		require.Error(c, err)
		require.ErrorContains(c, done.Err(1), string(errOOM))
		require.EqualValues(c, 2, c.client.Exists(c.Context(), "a", "b", "c").Val())
		require.EqualValues(c, 2, done.Count())
	})
}
