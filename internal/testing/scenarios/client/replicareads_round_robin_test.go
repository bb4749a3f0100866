//go:build integration

package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// The client sends reads to the replicas of a shard in turn (round-robin). Each shard needs its own counter for this.
//
// In this test, the caller alternates between two shards with two replicas each. If the shards shared a counter, the
// first shard would always see an even count and the second an odd count. Each shard would then use only one of its
// replicas.
func TestPeriodicCallerUsesAllReplicas(t *testing.T) {
	embedded(t, harness.Config{Replicas: 2}, func(c *cluster) {
		for range 20 {
			c.reads(c.T.Context(), 0, 1)
			c.reads(c.T.Context(), 1, 1)
		}
		for shard := range 2 {
			require.Equal(c.T, []int{10, 10}, c.requestsOf(c.replicas(shard), "get"))
		}
	}, readingFrom(routing.PreferReplica))
}

func TestPeriodicCallerMeasuresTheNodesOfAllShards(t *testing.T) {
	embedded(t, oneReplica, func(c *cluster) {
		for range 200 {
			c.reads(c.T.Context(), 0, 1)
			c.reads(c.T.Context(), 1, 1)
		}
		for shard := range 2 {
			require.Positive(c.T, c.requestsTo(c.replicas(shard)[0], "get"))
		}
	}, readingFrom(routing.ReadNearest))
}

func TestPipelineUsesOneReplicaOfEachShard(t *testing.T) {
	embedded(t, harness.Config{Replicas: 2}, func(c *cluster) {
		for _, want := range [][]int{{0, 4}, {4, 4}} {
			pipe := c.Client.Pipeline()
			for i := range 12 {
				pipe.Get(c.T.Context(), harness.KeyOn(i%3, "0"))
			}
			_, err := pipe.Exec(c.T.Context())
			require.NoError(c.T, err)
			for shard := range 3 {
				require.ElementsMatch(c.T, want, c.requestsOf(c.replicas(shard), "get"))
			}
		}
	}, readingFrom(routing.PreferReplica))
}
