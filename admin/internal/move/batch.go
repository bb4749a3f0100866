package move

import (
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
)

// Limits on the number of keys in one MIGRATE.
const (
	minBatch = 10
	maxBatch = 1000
)

// A batchSize is the limit for the number of keys in the next MIGRATE.
type batchSize int

// adapt adjusts the batch size so that a batch takes about as long as `limit`. The last batch had `sent` keys, and its
// duration was `took`.
//
// Close to the limit, adapt changes the size only slightly. A single timing is noisy, and one batch that is too large
// causes a delay that clients notice.
func (s *batchSize) adapt(sent int, took, limit time.Duration) {
	size := int(*s)
	switch {
	case took/2 > limit:
		size = size * 3 / 4
	case took > limit:
		size -= size/32 + 1
	case sent < size: // keep the size: the batch was not full, so its duration says nothing about a full batch
	case took < limit*3/4:
		size += size/8 + 1
	default:
		size += size/32 + 1
	}
	*s = batchSize(max(minBatch, min(size, maxBatch)))
}

// measuredBeside returns how many keys a preview measures with MEMORY USAGE in one pipeline. A client may have to wait
// for both this pipeline and a MIGRATE. So the pipeline must block the source for much less time than a MIGRATE does.
func (s batchSize) measuredBeside() int { return max(32, int(s)*3/2) }

// measuredAlone is like measuredBeside, for a pipeline that runs while no MIGRATE does. It may then take nearly as long
// as a MIGRATE, and larger pipelines save round trips. To measure a small key is about ten times as fast as to move it.
func (s batchSize) measuredAlone() int { return 4 * s.measuredBeside() }

// cut returns how many of the keys go into the next MIGRATE. All keys of a batch are in the same slot, and a large
// key gets a batch of its own.
func (s batchSize) cut(keys []sample.Key) int {
	size := keys[0].Bytes
	for n := 1; n < len(keys); n++ {
		if size += keys[n].Bytes; n == int(s) || keys[n].Slot != keys[0].Slot || size >= sample.LargeKey {
			return n
		}
	}
	return len(keys)
}
