package node

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// UsualLatencies say how long a node usually takes for reads of some size, such as a number of commands. A large batch takes longer
// than a single command without being late, so each doubling of the size has its own estimate. The zero value has no measurements.
// UsualLatencies are safe for concurrent use.
type UsualLatencies [16]usualLatency

type usualLatency struct {
	took     atomic.Int64 // the quantile usualShare of the latency, in nanoseconds
	size     atomic.Int64 // average size of the measured reads, times sizeScale
	measured atomic.Int64 // number of measurements
}

const (
	// usualShare is the quantile of the latency that counts as usual: the 95th percentile.
	usualShare = 0.95

	// minMeasured is the number of measurements that an estimate needs.
	minMeasured = 20

	// sizeScale keeps the fractions of an average size.
	sizeScale = 1 << 10
)

func (u *UsualLatencies) of(size int) *usualLatency {
	return &u[min(bits.Len(uint(size>>1)), len(u)-1)]
}

// For returns the 95th percentile of the latency of recent reads of about this size, or 0 if too few were measured. It allows
// more time in proportion if the size is above their average.
func (u *UsualLatencies) For(size int) time.Duration {
	l := u.of(size)
	if l.measured.Load() < minMeasured {
		return 0
	}
	return time.Duration(float64(l.took.Load()) * max(1, float64(size)*sizeScale/float64(l.size.Load())))
}

// Add records a latency. It updates the estimate without storing any measurements.
//
// A read that is slower than the estimate raises the estimate by 95% of a step. Any other read lowers it by 5%
// of a step. These changes cancel out when 5% of the reads are slower than the estimate, so the estimate settles at
// the 95th percentile. It falls slowly, so it begins a little above the fastest of the first reads.
func (u *UsualLatencies) Add(size int, took time.Duration) {
	l := u.of(size)
	usual := time.Duration(l.took.Load())
	switch step := float64(usual / 16); {
	case usual == 0:
		usual = took * 3 / 2
	case l.measured.Load() < minMeasured:
		usual = min(usual, took*3/2)
	case took > usual:
		usual += time.Duration(step * usualShare)
	default:
		usual -= time.Duration(step * (1 - usualShare))
	}
	// Each step is a small fraction of the estimate. Below a microsecond the steps would be rounded to 0, and the
	// estimate could never change again.
	l.took.Store(int64(max(usual, time.Microsecond)))
	addToAverage(&l.size, int64(size)*sizeScale)
	l.measured.Add(1)
}

// AddGivenUp records how long a caller has waited in vain. That is only a lower bound, so it can only raise an estimate.
func (u *UsualLatencies) AddGivenUp(size int, after time.Duration) {
	if usual := u.For(size); usual != 0 && after > usual {
		u.Add(size, after)
	}
}
