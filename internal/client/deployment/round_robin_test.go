package deployment

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCallKeepsItsRotationsWhenTheNumberOfShardsChanges(t *testing.T) {
	small, large := &Snapshot{rotations: newRotationCounters(2)}, &Snapshot{rotations: newRotationCounters(9)}
	var rotations RoundRobin
	last, first := rotations.Of(large, 8), rotations.Of(small, 0)
	require.Equal(t, last, rotations.Of(large, 8))
	require.Equal(t, first, rotations.Of(large, 0))
	rotations.Reset()
	require.Equal(t, first+1, rotations.Of(small, 0))
	rotations.Of(small, 1)
	require.Equal(t, last+1, rotations.Of(large, 8))
}

func TestReusedRoundRobinAllocatesNothing(t *testing.T) {
	s := &Snapshot{rotations: newRotationCounters(100)}
	var rotations RoundRobin
	require.Zero(t, testing.AllocsPerRun(100, func() {
		rotations.Reset()
		for shard := range s.rotations {
			rotations.Of(s, shard)
		}
	}))
}
