package main

import (
	"encoding/xml"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestOverloadLimitsEveryClientByTheLink(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	path := filepath.Join(t.TempDir(), "overload.svg")
	var stdout, stderr strings.Builder
	args := append(strings.Fields("-overload -loads 2 -slice 100ms -svg"), path)
	require.Zero(t, run(t.Context(), args, &stdout, &stderr), &stderr)
	require.FileExists(t, path)
	require.Regexp(t, `(?s)MGET of 12 keys.*\| slotmesh \|.*\nGET.*\| go-redis with ContextTimeoutEnabled \|`, stdout.String())
	capacity, err := strconv.ParseFloat(regexp.MustCompile(`\nGET.*capacity of (\S+)`).FindStringSubmatch(stdout.String())[1], 64)
	require.NoError(t, err)
	require.Less(t, capacity, 2*overloadMegabits*1e6/8/1024)
}

func TestOverloadIsShownAsShareOfCapacity(t *testing.T) {
	r := overloadResult{title: "GET", capacity: 200, loads: []float64{0.5, 2, 8}, curves: []curve{
		{"a&b", []worker.Sample{{PerSec: 100}, {PerSec: 200, Busy: 0.3}, {LatePerSec: 50}}},
	}}
	var table strings.Builder
	r.print(&table)
	require.Contains(t, table.String(), "|---|--:|--:|--:|--:|\n| a&b | 0.50 | 1.00 | 0.00 (+0.25) | 30% |")

	image := drawOverload([]overloadResult{r}, 10)
	require.NoError(t, xml.Unmarshal(image, new(struct{})))
	require.Regexp(t, `(?s)y="188.0" \S+ height="100.0".*y="88.0" \S+ height="200.0".*>0</text>`, string(image))
	require.NotRegexp(t, `<rect \S+ y="288.0"`, string(image), "no bar begins at the axis")
	require.Contains(t, string(image), "A link of 10 Mbit/s")
	require.Regexp(t, `y="238.0" \S+ height="50.0" \S+ opacity="0.25"`, string(image), "the late calls")
	require.Contains(t, string(image), ">a&amp;b<")
}
