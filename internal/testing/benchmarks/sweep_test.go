package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestSweepComparesBothWaysWithThePeers(t *testing.T) {
	realcluster.Require(t)
	path := filepath.Join(t.TempDir(), "sweep.svg")
	args := append(strings.Fields("-sweep -only 10/64B/1/3shards -keys 100 -rounds 1 -slice 5ms -svg"), path)
	var stdout, stderr strings.Builder
	require.Zero(t, run(t.Context(), args, &stdout, &stderr), &stderr)
	require.Contains(t, stdout.String(), "`msetex10/64B/1/3shards`")
	image, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(image), " 6 ratios from ")
	require.Equal(t, 9, strings.Count(string(image), ">±∞<"), "both ways and the limit have an interval for each command")
}
