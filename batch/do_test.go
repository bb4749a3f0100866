package batch_test

import (
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestEachPositionOfARepeatedCommandHasItsOwnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := clustertest.Start(t, clustertest.Config{InMemory: true}).Client(t)
		require.NoError(t, client.Set(t.Context(), "n", "9223372036854775806", 0).Err())

		incr := redis.NewIntCmd(t.Context(), "incr", "n")
		done, err := batch.Do(t.Context(), client, []redis.Cmder{incr, incr})
		require.Error(t, err)
		require.NoError(t, done.Err(0))
		require.ErrorContains(t, done.Err(1), "overflow")
		require.EqualValues(t, 1, done.Count())
	})
}

func TestRetryOfTransactionsBeginsWithNewLimitsAndResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := clustertest.Start(t, clustertest.Config{InMemory: true})
		client, keys := cluster.Client(t), []string{"a", "b", "c"}
		refusal := cluster.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "incr", Key: "b"}, Count: -1, Kind: clustertest.Answer, Reply: "-CLUSTERDOWN The cluster is down\r\n",
		})
		counts := make([]*redis.IntCmd, len(keys))
		done, err := batch.Transactions(t.Context(), client, keys, func(i int, tx redis.Pipeliner) { counts[i] = tx.Incr(t.Context(), keys[i]) })
		require.ErrorContains(t, err, "1 of 3")
		hits := refusal.Hits()

		require.ErrorContains(t, done.Retry(t.Context(), client), "1 of 3")
		require.Greater(t, refusal.Hits(), hits+1, "the second call retries too")
		refusal.Remove()
		require.NoError(t, done.Retry(t.Context(), client))
		for _, count := range counts {
			require.NoError(t, count.Err())
			require.EqualValues(t, 1, count.Val())
		}
	})
}
