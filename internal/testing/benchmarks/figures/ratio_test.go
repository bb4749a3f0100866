package figures

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func itself(rate float64) float64 { return rate }

func TestOnlyAnIntervalWithoutOneIsALeadOrALoss(t *testing.T) {
	peer := slices.Repeat([]float64{100}, 6)
	var ratios []Ratio
	for want, ours := range map[string][]float64{
		"**1.20** (1.10–1.50)": {110, 120, 120, 120, 120, 150},
		"**0.80** (0.50–0.90)": {50, 80, 80, 80, 80, 90},
		"1.20 (0.90–1.50)":     {90, 120, 120, 120, 120, 150},
		"1.20 (1.00–1.50)":     {100.1, 120, 120, 120, 120, 150},
		"0.80 (0.50–1.00)":     {50, 80, 80, 80, 80, 99.9},
		"2.00 (±∞)":            {200, 200, 200, 200, 200},
	} {
		r := RatioByRound(ours, peer, itself)
		require.Equal(t, want, r.Markdown())
		ratios = append(ratios, r)
	}
	require.Equal(t, "1 faster, 1 slower, 4 with 1 in the interval", CountVerdicts(ratios))
	require.Equal(t, "-", RatioByRound(nil, peer, itself).Markdown())
	require.Equal(t, "-", RatioByRound(peer, peer, func(float64) float64 { return 0 }).Markdown())
}

// The machine's speed varies fourfold between rounds, and that of a process by 10 %.
func TestIntervalsTellADifferenceFromNoise(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	significant := func(trueRatio float64) (n int) {
		for range 1000 {
			var a, b []float64
			for range 15 {
				machine := 1 + 3*random.Float64()
				a = append(a, machine*math.Exp(random.NormFloat64()/10)*trueRatio)
				b = append(b, machine*math.Exp(random.NormFloat64()/10))
			}
			if RatioByRound(a, b, itself).IsSignificant() {
				n++
			}
		}
		return n
	}
	require.LessOrEqual(t, significant(1), 50)
	require.Greater(t, significant(1.25), 950)
}
