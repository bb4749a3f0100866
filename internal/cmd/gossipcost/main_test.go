//go:build integration

package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const page = "README.md"

func TestDocsShowWhatTheSimulationMeasures(t *testing.T) {
	var table strings.Builder
	require.NoError(t, run([]string{"-nodes", "10,30"}, &table))
	docs, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(docs), table.String(), "make gossip prints the new table")
}

func TestPictureHasALineForEachTimeoutInEachPanel(t *testing.T) {
	path := t.TempDir() + "/picture.svg"
	require.NoError(t, run([]string{"-table", page, "-svg", path}, io.Discard))
	svg, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, 3*len(panels), strings.Count(string(svg), "<polyline"))
	require.NotRegexp(t, "NaN|Inf", string(svg))
}

func TestLabelThatWouldCollideIsLeftOut(t *testing.T) {
	var rows []row
	for _, nodes := range []int{10, 1000, 1800, 2000} {
		rows = append(rows, row{nodes, 5, 1, 1, 1, 1, 1})
	}
	svg := string(draw(rows))
	require.Contains(t, svg, ">1k<")
	require.NotContains(t, svg, ">1.8k<")
	require.Contains(t, svg, ">2k<")
}

func TestWrongInputIsRefused(t *testing.T) {
	require.ErrorContains(t, run([]string{"-nodes", "2"}, io.Discard), "from 6")
	require.ErrorContains(t, run([]string{"-table", "main.go"}, io.Discard), "no table")
}
