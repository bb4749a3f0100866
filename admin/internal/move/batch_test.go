package move

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
)

func TestBatchSizeStaysCloseToTheLimit(t *testing.T) {
	size := batchSize(firstBatch)
	for _, c := range []struct {
		perKey time.Duration
		want   int
	}{{10 * time.Microsecond, 100}, {time.Nanosecond, maxBatch}, {20 * time.Microsecond, 50}, {time.Second, minBatch}} {
		for round := range 100 {
			size.adapt(int(size), time.Duration(size)*c.perKey, time.Millisecond)
			if round > 40 {
				require.InEpsilon(t, c.want, int(size), 0.05)
			}
		}
	}
}

func TestLargeKeyMovesAloneBesideKeysThatHaveGone(t *testing.T) {
	keys := []sample.Key{{}, {Bytes: sample.LargeKey}, {}}
	require.Equal(t, 1, batchSize(10).cut(keys))
	require.Equal(t, 1, batchSize(10).cut(keys[1:]))
}
