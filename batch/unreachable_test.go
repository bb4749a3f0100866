package batch_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

// A master that refuses all requests of one round is still reachable, so it gets the keys of the later rounds. The
// deadline matters: it makes the router wrap the refusal in a *routing.Error, as it wraps a failed dial.
func TestErrorReplyFailsNoKeyOfALaterRound(t *testing.T) {
	const tryAgain = "TRYAGAIN Multiple keys request during rehashing of slot"
	runLargeCall(t, "the first key is refused until the deadline", func(c *largeCall) {
		refused := c.keys[0]
		c.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "set", Key: refused}, Count: -1,
			Kind: clustertest.Answer, Reply: "-" + tryAgain + "\r\n",
		})
		var pairs []batch.Pair
		for _, key := range c.keys {
			pairs = append(pairs, batch.Pair{Key: key, Value: "v"})
		}
		done, _ := batch.MSet(c.within(3*time.Second), c.client, pairs, batch.WithLimits(batch.Limits{Keys: 1}))
		require.ErrorContains(c, done.Err(0), tryAgain)
		require.Equal(c, routing.NotExecuted, done.Outcome(0))
		require.EqualValues(c, len(c.keys)-1, done.Count(), "only the refused key fails")
		require.EqualValues(c, len(c.keys)-1, c.client.Exists(c.Context(), c.keys...).Val())
	})
}
