package main

import (
	"fmt"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// The layout of the chart, in pixels. Each workload has a panel.
const (
	chartHeight             = 412.0
	plotTop, plotBottom     = 88.0, 288.0 // the positions of 100 % and of 0 %
	marginLeft, marginRight = 64.0, 28.0  // of each panel
	legendY                 = 366.0
)

// pale is the opacity of the part of a bar that shows late calls.
const pale = 0.25

// drawOverload returns an SVG image. It has bars and not lines, because several clients often have the same result, and their
// lines would hide each other.
func drawOverload(results []overloadResult, megabits int) []byte {
	var c chart
	c.begin(chartHeight, "Calls that succeed within "+figures.Duration(worker.OverloadDeadline)+", as a share of one node's capacity")
	width := chartWidth / float64(len(results))
	for i, r := range results {
		c.panel(r, float64(i)*width+marginLeft, float64(i+1)*width-marginRight)
	}
	x := marginLeft
	for i, curve := range results[0].curves {
		c.bar(point{x, legendY - 7}, point{x + 14, legendY + 7}, colours[i%len(colours)], 1)
		c.text(point{x + 20, legendY + 5}, "start", 14, curve.label())
		x += 56 + 7*float64(len(curve.label()))
	}
	c.text(point{marginLeft, legendY + 31}, "start", 14,
		fmt.Sprintf("The pale part of a bar is the calls that succeed after the deadline. A link of %d Mbit/s limits the node's capacity.", megabits))
	return c.end()
}

func (c *chart) panel(r overloadResult, left, right float64) {
	y := func(share float64) float64 { return plotBottom - share*(plotBottom-plotTop) }
	middle := (left + right) / 2
	c.text(point{middle, plotTop - 22}, "middle", 15, r.title)
	c.text(point{middle, plotBottom + 46}, "middle", 14, "offered load (1× is "+figures.Count(r.capacity)+" calls/s)")
	for share := 0.0; share <= 1; share += 0.25 {
		fmt.Fprintf(c, `<path d="M%.1f %.1fH%.1f" stroke="#d0d7de"/>`+"\n", left, y(share), right)
		c.text(point{left - 8, y(share) + 4}, "end", 13, fmt.Sprintf("%g %%", 100*share))
	}
	group := (right - left) / float64(len(r.loads))
	width := group / float64(len(r.curves)+1) // the gap between two groups is as wide as a bar
	for j, load := range r.loads {
		start := left + float64(j)*group
		c.text(point{start + group/2, plotBottom + 24}, "middle", 13, fmt.Sprintf("%g×", load))
		for i, curve := range r.curves {
			s, colour, x := curve.samples[j], colours[i%len(colours)], start+(float64(i)+0.5)*width
			inTime, withLate := y(s.PerSec/r.capacity), y((s.PerSec+s.LatePerSec)/r.capacity)
			if withLate < inTime {
				c.bar(point{x, withLate}, point{x + width - 1, inTime}, colour, pale)
			}
			if s.PerSec/r.capacity < 0.005 { // the table shows 0.00, and the bar would be thinner than a pixel
				c.zero(point{x + (width-1)/2, plotBottom - 3}, colour)
			} else {
				c.bar(point{x, inTime}, point{x + width - 1, plotBottom}, colour, 1)
			}
		}
	}
}

// zero writes "0" in place of a bar.
func (c *chart) zero(at point, colour string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" text-anchor="middle" font-size="13" font-weight="bold" fill="%s">0</text>`+"\n", at.x, at.y, colour)
}
