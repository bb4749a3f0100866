package move

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

func TestBatchSizeStaysCloseToTheLimit(t *testing.T) {
	size := batchSize(minBatch)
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

func TestValkeyGetsSmallerAtomicMigrations(t *testing.T) {
	const valkey = "server_name:valkey\nvalkey_version:9.1.0\n"
	for info, want := range map[string]int64{
		"db0:keys=4000000":            jobKeys,
		valkey + "db0:keys=100":       25_000,
		valkey + "db0:keys=4000000":   100_000,
		valkey + "db0:keys=900000000": jobKeys,
	} {
		require.Equal(t, want, keysPerJob(survey.ParseInfo(info)), info)
	}
}
