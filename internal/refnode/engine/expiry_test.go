//go:build integration

package engine

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExpiryTimesRoundWithoutOverflow(t *testing.T) {
	for ms, want := range map[int64]int64{0: 0, 1499: 1, 1500: 2, math.MaxInt64: 9223372036854776} {
		require.Equal(t, want, nearestSecond(ms), ms)
	}
}
