package move

import (
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
)

// The number of keys in one MIGRATE.
const (
	minBatch = 10
	maxBatch = 1000
)

// A batchSize is the limit for the number of keys in the next MIGRATE.
type batchSize int

// adapt changes the size, given how long the last batch of `sent` keys took. Near the limit it takes small steps,
// because single timings are noisy, and the clients notice the largest batches.
func (s *batchSize) adapt(sent int, took, limit time.Duration) {
	size := int(*s)
	switch {
	case took/2 > limit:
		size = size * 3 / 4
	case took > limit:
		size -= size/32 + 1
	case sent < size: // a short batch does not show how long a full one takes
	case took < limit*3/4:
		size += size/8 + 1
	default:
		size += size/32 + 1
	}
	*s = batchSize(max(minBatch, min(size, maxBatch)))
}

// measured returns how many keys to measure in one pipeline. That pipeline is much shorter than a MIGRATE, so it
// adds little to the stall.
func (s batchSize) measured() int { return max(32, int(s)*3/2) }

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
