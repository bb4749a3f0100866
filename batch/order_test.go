package batch_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

func TestReadSeesTheWriteOfAnEarlierRoundAlthoughReplicasLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := clustertest.Start(t, clustertest.Config{InMemory: true, Masters: 1, Replicas: 1})
		client := cluster.Client(t)
		ctx := routing.WithReadFrom(t.Context(), routing.ReadReplica)
		cluster.Fault(clustertest.Fault{ // the replica still has an old value for each key
			Match: clustertest.Selector{Addr: cluster.Replicas(cluster.Masters()[0])[0], Command: "get"}, Count: -1,
			Kind: clustertest.Answer, Reply: "$3\r\nold\r\n",
		})

		written, other := redis.NewStringCmd(ctx, "get", "written"), redis.NewStringCmd(ctx, "get", "other")
		cmds := []redis.Cmder{redis.NewStatusCmd(ctx, "set", "written", "new"), written, other}
		_, err := batch.Do(ctx, client, cmds, batch.WithLimits(batch.Limits{Keys: 1}))
		require.NoError(t, err)
		require.Equal(t, "new", written.Val())
		require.Equal(t, "old", other.Val(), "a slot that the call does not write is still read from the replica")
	})
}

// The write with the unknown outcome may still run, and would then overwrite the newer value.
func TestStreamWritesNoKeyAgainAfterAnUnknownOutcome(t *testing.T) {
	x, requests := newFake(threeMasters(t)), 0
	x.respond = func([]string) response {
		if requests++; requests == 1 {
			return failure(routing.Unknown, errBroke)
		}
		return success
	}
	pairs := []batch.Pair{{Key: "a", Value: "1"}, {Key: "{a}other", Value: "2"}, {Key: "a", Value: "3"}}
	var outcomes []routing.Outcome
	for _, err := range batch.MSetSeq(t.Context(), x, slices.Values(pairs), batch.WithWindow(1)) {
		outcomes = append(outcomes, routing.OutcomeOf(err))
	}
	require.Equal(t, []routing.Outcome{routing.Unknown, routing.Done, routing.NotExecuted}, outcomes)
	require.Equal(t, map[string]string{"{a}other": "2"}, x.data)
}

func TestScanOfOneKeySeesTheWriteBeforeItAlthoughReplicasLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := clustertest.Start(t, clustertest.Config{InMemory: true, Standalone: true, Sentinels: 3, Replicas: 1})
		require.NoError(t, cluster.Lag(cluster.Replicas(cluster.Masters()[0])[0]))
		client, ctx := cluster.Client(t), routing.WithReadFrom(t.Context(), routing.ReadReplica)
		require.Equal(t, redis.Nil, client.Get(ctx, "missing").Err())

		scan := redis.NewScanCmd(ctx, nil, "hscan", "hash", 0)
		_, err := batch.Do(ctx, client, []redis.Cmder{redis.NewIntCmd(ctx, "hset", "hash", "field", "value"), scan})
		require.NoError(t, err)
		page, _ := scan.Val()
		require.Equal(t, []string{"field", "value"}, page)
	})
}
