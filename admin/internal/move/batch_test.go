package move

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// sendBatch lets b adapt to a full batch that blocks the source for the given time, and returns the next size.
func sendBatch(b *batcher, blocked time.Duration) int {
	b.adapt(b.size(), blocked)
	return b.size()
}

func TestBatchSizeStaysCloseToTheLimit(t *testing.T) {
	var b batcher
	for _, c := range []struct {
		perKey time.Duration
		want   int
	}{{10 * time.Microsecond, 100}, {time.Nanosecond, maxBatch}, {20 * time.Microsecond, 50}, {time.Second, minBatch}} {
		for round := range 20 {
			before := b.size()
			require.LessOrEqual(t, sendBatch(&b, time.Duration(before)*c.perKey), 2*before)
			if round > 5 {
				require.InEpsilon(t, c.want, b.size(), 0.05)
			}
		}
	}
}

func TestOnlyLastingDelaysShrinkABatch(t *testing.T) {
	b := batcher{fits: [3]int{100}}
	require.Equal(t, 100, sendBatch(&b, 5*time.Millisecond))
	require.Equal(t, 100, sendBatch(&b, 5*time.Millisecond))
	require.Equal(t, 20, sendBatch(&b, 5*time.Millisecond))
}

func TestOnlyTheDefaultLimitGrowsWithTheDistanceBetweenMasters(t *testing.T) {
	const near, far = 100 * time.Microsecond, 2 * time.Millisecond
	require.Equal(t, 2*far, (&batcher{toSource: far, toTarget: far}).limit())
	require.Equal(t, time.Millisecond, (&batcher{toSource: far, toTarget: near}).limit())
	require.Equal(t, time.Millisecond, (&batcher{toSource: near, toTarget: far}).limit())
	require.Equal(t, time.Millisecond, (&batcher{toSource: far, toTarget: far, maxStall: time.Millisecond}).limit())
}

func TestSourceTellsTheTimeOfAMigrateUnlessItHasRunOthers(t *testing.T) {
	const ms = time.Millisecond
	b := batcher{toSource: 2 * ms}
	work := func(waited time.Duration, stats string) time.Duration {
		return b.observe(waited, survey.ParseInfo(stats)) - b.toTarget
	}
	require.Less(t, work(9*ms, "cmdstat_migrate:calls=50,usec=1000"), ms/10)
	require.Zero(t, work(9*ms, "cmdstat_migrate:calls=51,usec=4000"))
	require.Equal(t, 2*ms, work(20*ms, "cmdstat_migrate:calls=52,usec=9000"))
	require.Equal(t, 4*ms, work(13*ms, "cmdstat_migrate:calls=54,usec=10000"))
	require.Equal(t, 5*ms, work(14*ms, ""))
}

// On a source that has moved keys before, the statistics say nothing about the first batch.
func TestSlowFirstRoundTripDoesNotHideTheDistanceToTheTarget(t *testing.T) {
	const roundTrip, perKey = 2 * time.Millisecond, 5 * time.Microsecond
	b, micros := batcher{toSource: 3 * roundTrip}, int64(0)
	for calls := 50; calls < 70; calls++ {
		blocked := roundTrip + time.Duration(b.size())*perKey
		micros += blocked.Microseconds()
		b.adapt(b.size(), b.observe(roundTrip+blocked, survey.ParseInfo(fmt.Sprintf("cmdstat_migrate:calls=%d,usec=%d", calls, micros))))
	}
	require.InEpsilon(t, int(2*roundTrip/perKey), b.size(), 0.1)
}

func TestLastTwoBatchesOfASlotAreEqual(t *testing.T) {
	b, keys := batcher{fits: [3]int{100}}, append(make([]sample.Key, 300), sample.Key{Slot: 1})
	require.Equal(t, 100, b.cut(keys))
	require.Equal(t, 55, b.cut(keys[190:]))
	require.Equal(t, 90, b.cut(keys[210:]))
}

func TestLargeKeyMovesAloneBesideKeysThatHaveGone(t *testing.T) {
	var b batcher
	keys := []sample.Key{{}, {Bytes: sample.LargeKey}, {}}
	require.Equal(t, 1, b.cut(keys))
	require.Equal(t, 1, b.cut(keys[1:]))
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
