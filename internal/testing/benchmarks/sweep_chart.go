package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// The layout of the sweep's chart, in pixels. It has a panel for each number of shards and of callers, with a row for each
// shape, and a column for each command and client.
const (
	panelWidth, tileHeight = 348.0, 36.0
	panelLeft, panelTop    = 108.0, 108.0 // of the first panel's tiles
	panelGap, panelHead    = 20.0, 72.0
)

var (
	sweepHeadings = map[string]string{worker.Slotmesh: "batch", worker.Methods: "client", worker.Raw: "limit"}
	sweepLegend   = []string{
		"10 × 64B: 10 keys per call, with values of 64 bytes. Blue is faster, orange slower. Without a colour, the 95 % interval includes 1.",
		"batch: slotmesh's package batch. client: its methods MGet and MSet. limit: raw sockets with pre-encoded requests.",
	}
)

// A grid has the rows and commands of a panel: those that were measured.
type grid struct {
	shapes   []shape
	commands []string
}

func gridOf(results []*result) (g grid) {
	for _, r := range results {
		if s := (shape{r.Cell.Keys, r.Cell.Size}); !slices.Contains(g.shapes, s) {
			g.shapes = append(g.shapes, s)
		}
		if !slices.Contains(g.commands, r.Cell.Command) {
			g.commands = append(g.commands, r.Cell.Command)
		}
	}
	return g
}

func (g grid) commandWidth() float64 { return panelWidth / float64(len(g.commands)) }
func (g grid) tileWidth() float64    { return g.commandWidth() / float64(len(sweepColumns)) }

// drawSweep returns an SVG image with a tile for each ratio.
func drawSweep(results []*result) []byte {
	g := gridOf(results)
	width, height := panelWidth+panelGap, float64(len(g.shapes))*tileHeight+panelHead
	bottom := panelTop + float64(len(sweepShards))*height - panelHead
	corner := func(shards, callers int) point {
		return point{panelLeft + float64(slices.Index(sweepCallers, callers))*width, panelTop + float64(slices.Index(sweepShards, shards))*height}
	}
	var c chart
	c.begin(bottom+88, "Throughput of multi-key calls, as a ratio to the best other client")
	for _, shards := range sweepShards {
		for _, callers := range sweepCallers {
			c.sweepLabels(g, corner(shards, callers), fmt.Sprintf("shards: %d, callers: %d", shards, callers))
		}
	}
	for _, r := range results {
		at, cell := corner(r.Cell.Shards, r.Cell.Callers), r.Cell
		at.x += float64(slices.Index(g.commands, cell.Command)) * g.commandWidth()
		at.y += float64(slices.Index(g.shapes, shape{cell.Keys, cell.Size})) * tileHeight
		for i, client := range sweepColumns {
			c.tile(point{at.x + float64(i)*g.tileWidth(), at.y}, g.tileWidth(), r.toRival(client), client == worker.Raw)
		}
	}
	c.text(point{chartWidth / 2, bottom + 28}, "middle", 14, summarize(results, sweepWays...))
	for i, line := range sweepLegend {
		c.text(point{chartWidth / 2, bottom + 54 + 18*float64(i)}, "middle", 12, line)
	}
	return c.end()
}

func (c *chart) sweepLabels(g grid, corner point, title string) {
	c.text(point{corner.x + panelWidth/2, corner.y - 44}, "middle", 15, title)
	for i, command := range g.commands {
		left := corner.x + float64(i)*g.commandWidth()
		c.text(point{left + g.commandWidth()/2, corner.y - 23}, "middle", 13, strings.Replace(strings.ToUpper(command), "EX", " with TTL", 1))
		for j, client := range sweepColumns {
			c.text(point{left + (float64(j)+0.5)*g.tileWidth(), corner.y - 7}, "middle", 12, sweepHeadings[client])
		}
	}
	if corner.x == panelLeft {
		for i, s := range g.shapes {
			c.text(point{corner.x - 10, corner.y + float64(i)*tileHeight + 21}, "end", 13, fmt.Sprintf("%d × %s", s.keys, worker.SizeName(s.size)))
		}
	}
}

// tile shows a ratio with its interval: blue above 1, orange below, and stronger up to a factor of two. It has no colour if
// the interval includes 1, or if it is a limit, which is not a result of slotmesh.
func (c *chart) tile(topLeft point, tileWidth float64, r figures.Ratio, isLimit bool) {
	if r.IsSignificant() && !isLimit {
		opacity := math.Round(15+45*min(1, math.Abs(math.Log2(r.Median)))) / 100
		c.bar(topLeft, point{topLeft.x + tileWidth - 2, topLeft.y + tileHeight - 2}, choose(r.IsAbove(), colours[0], colours[2]), opacity)
	}
	middle := topLeft.x + tileWidth/2 - 1
	c.text(point{middle, topLeft.y + 15}, "middle", 13, figures.Quotient(r.Median, 1))
	if r.IsKnown() {
		c.text(point{middle, topLeft.y + 29}, "middle", min(10, int(tileWidth/5)), r.Interval())
	}
}
