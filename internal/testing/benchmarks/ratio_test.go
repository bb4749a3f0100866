package main

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

func roundsOf(rates ...float64) (rounds []worker.Sample) {
	for _, rate := range rates {
		rounds = append(rounds, worker.Sample{PerSec: rate})
	}
	return rounds
}

func TestOnlyAnIntervalWithoutOneIsALeadOrALoss(t *testing.T) {
	peer := slices.Repeat(roundsOf(100), 6)
	var ratios []ratio
	for want, ours := range map[string][]worker.Sample{
		"**1.20** (1.10–1.50)": roundsOf(110, 120, 120, 120, 120, 150),
		"**0.80** (0.50–0.90)": roundsOf(50, 80, 80, 80, 80, 90),
		"1.20 (0.90–1.50)":     roundsOf(90, 120, 120, 120, 120, 150),
		"1.20 (1.00–1.50)":     roundsOf(100.1, 120, 120, 120, 120, 150),
		"0.80 (0.50–1.00)":     roundsOf(50, 80, 80, 80, 80, 99.9),
		"2.00 (±∞)":            roundsOf(200, 200, 200, 200, 200),
	} {
		r := ratioByRound(ours, peer, perSec)
		require.Equal(t, want, r.markdown())
		ratios = append(ratios, r)
	}
	require.Equal(t, "1 faster, 1 slower, 4 with 1 in the interval", countVerdicts(ratios))
	require.Equal(t, "-", ratioByRound(nil, peer, perSec).markdown())
	require.Equal(t, "-", ratioByRound(peer, peer, cpuTime).markdown())
}

// The machine's speed varies fourfold between rounds, and that of a process by 10 %.
func TestIntervalsTellADifferenceFromNoise(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	significant := func(trueRatio float64) (n int) {
		for range 1000 {
			var a, b []float64
			for range defaultRounds {
				machine := 1 + 3*random.Float64()
				a = append(a, machine*math.Exp(random.NormFloat64()/10)*trueRatio)
				b = append(b, machine*math.Exp(random.NormFloat64()/10))
			}
			if ratioByRound(roundsOf(a...), roundsOf(b...), perSec).isSignificant() {
				n++
			}
		}
		return n
	}
	require.LessOrEqual(t, significant(1), 50)
	require.Greater(t, significant(1.25), 950)
}
