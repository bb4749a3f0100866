package worker

import (
	"math/rand/v2"
	"os"
	"runtime"
)

const (
	otherDataSize = 100 * megabyte
	recordSize    = 1 << 10
)

// NewOtherData returns the data that a service keeps beside its client. Without it the heap is so small that the
// garbage collector runs all the time.
func NewOtherData() [][]byte {
	records := make([][]byte, otherDataSize/recordSize)
	for i := range records {
		records[i] = make([]byte, recordSize)
	}
	// The heap doubles between two collections. A service pays for those page faults only once, so cause them before
	// the measurement.
	garbage := make([]byte, otherDataSize)
	for i := 0; i < len(garbage); i += os.Getpagesize() {
		garbage[i] = 1
	}
	runtime.GC()
	// Begin at a random point between two collections. Otherwise a client would meet one in each round or in none.
	runtime.KeepAlive(make([]byte, rand.N(otherDataSize)))
	return records
}
