package main

import (
	"bytes"
	"image/png"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

// In virtual time, only round trips take time. The strategy Serial needs one round trip per key, and Pipelined needs
// one per node. Parallel and Native need only one in total.
func TestTimesAreRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, err := measure(t.Context(), clustertest.Config{Masters: 3, InMemory: true})
		require.NoError(t, err)
		const ms = time.Millisecond
		require.Equal(t, [len(strategies)][len(counts)]time.Duration{
			{10 * ms, 100 * ms, 1000 * ms},
			{3 * ms, 3 * ms, 3 * ms},
			{ms, ms, ms},
			{ms, ms, ms},
		}, got.medians)
	})
}

func TestChartIsPNGOfRightSize(t *testing.T) {
	var some times
	for w := range strategies {
		for i := range counts {
			some.medians[w][i] = time.Duration(1+i) * latency
		}
	}
	file := filepath.Join(t.TempDir(), "out.png")
	require.NoError(t, drawChart([]times{some, some}, file))
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	got, err := png.DecodeConfig(bytes.NewReader(data))
	require.NoError(t, err)
	require.Equal(t, []int{2 * width, 2 * height}, []int{got.Width, got.Height})
}

func TestBadArguments(t *testing.T) {
	for name, args := range map[string][]string{"unknown flag": {"-x"}, "not a flag": {"out.png"}} {
		t.Run(name, func(t *testing.T) {
			var out, errs bytes.Buffer
			require.Equal(t, 2, run(t.Context(), args, &out, &errs))
			require.Contains(t, errs.String(), args[0])
			require.Empty(t, out.String())
		})
	}
}
