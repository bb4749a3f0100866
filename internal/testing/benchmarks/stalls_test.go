package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestEachClientReadsThroughStalls(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	var stdout, stderr strings.Builder
	require.Zero(t, run(t.Context(), strings.Fields("-stalls -slice 100ms -timeout 1m"), &stdout, &stderr), &stderr)
	for _, c := range stallClients {
		require.Contains(t, stdout.String(), "| "+c.name+" | 20 | 0 |")
	}
}
