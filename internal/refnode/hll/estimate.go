package hll

import "math"

// maxRank is the highest possible rank. A hash has this rank if all its bits above the index
// are 0.
const maxRank = rankBits + 1

// A histogram counts registers by value: h[3] is the number of registers that hold 3.
//
// It has 64 entries because a dense register has six bits, and so can hold a value above maxRank. The estimate ignores
// the entries above maxRank.
type histogram [64]int

// histogramOf returns the histogram of s.
func histogramOf(s []byte) (h histogram, err error) {
	if IsDense(s) {
		for i := range registerCount {
			h[denseRegister(s, i)]++
		}
		return h, nil
	}
	total := 0
	for _, r := range runs(s) {
		h[r.value] += r.length
		total += r.length
	}
	if total != registerCount {
		return h, ErrCorrupted
	}
	return h, nil
}

func (all *registers) histogram() (h histogram) {
	for _, value := range all {
		h[value]++
	}
	return h
}

// estimate returns the estimated cardinality. It uses algorithm 6 in "New cardinality estimation algorithms for
// HyperLogLog sketches" by Otmar Ertl (2017).
//
// The explicit float64 conversions are needed to get exactly the same result as Redis. Without them, the compiler
// could use fused multiply-add instructions, which round differently.
func (h histogram) estimate() uint64 {
	const (
		m     = float64(registerCount)
		alpha = 0.721347520444481703680 // 1 / (2 ln 2)
	)
	z := m * tau((m-float64(h[maxRank]))/m)
	for rank := rankBits; rank >= 1; rank-- {
		z = (z + float64(h[rank])) * 0.5
	}
	z += float64(m * sigma(float64(h[0])/m))
	n := math.Round(alpha * m * m / z)
	if n >= 1<<63 {
		return 1 << 63
	}
	return uint64(n)
}

// tau is part of Ertl's algorithm: see histogram.estimate. x is the fraction of registers that are below maxRank.
func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for {
		before := z
		x = math.Sqrt(x)
		y *= 0.5
		z -= float64(float64((1-x)*(1-x)) * y)
		if z == before {
			return z / 3
		}
	}
}

// sigma is part of Ertl's algorithm: see histogram.estimate. x is the fraction of registers that are 0.
func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for {
		before := z
		x *= x
		z += float64(x * y)
		y += y
		if z == before {
			return z
		}
	}
}
