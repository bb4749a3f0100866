//go:build integration

package difftest

import "math/rand/v2"

// source makes all random decisions of a run. Two sources that return the same numbers give
// the same run.
type source interface {
	// IntN returns a number from 0 to n-1.
	IntN(n int) int
}

// fuzzSource is a source whose numbers come from a fuzzer. After the last byte it returns zeros.
type fuzzSource struct{ bytes []byte }

func (t *fuzzSource) IntN(n int) int {
	value := 0
	for limit := 1; limit < n && len(t.bytes) > 0; limit <<= 8 {
		value = value<<8 | int(t.bytes[0])
		t.bytes = t.bytes[1:]
	}
	return value % n
}

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }
