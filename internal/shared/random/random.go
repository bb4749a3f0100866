// Package random is the source of the client's jitter and of its random choices of nodes. A test that asserts on statistics
// gives it a seed, so that its figures vary only with the order of goroutines.
package random

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// Rand is safe for concurrent use.
var Rand = rand.New(source{})

// Seed makes Rand repeatable in the whole process, until restore is called. Only tests call it.
func Seed(seed uint64) (restore func()) {
	before := seeded.Swap(&lockedSource{pcg: rand.NewPCG(seed, 0)})
	return func() { seeded.Store(before) }
}

var seeded atomic.Pointer[lockedSource]

type lockedSource struct {
	mu  sync.Mutex
	pcg *rand.PCG
}

type source struct{}

func (source) Uint64() uint64 {
	s := seeded.Load()
	if s == nil {
		return rand.Uint64()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pcg.Uint64()
}
