package main

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// The layout of the chart, in pixels. Each workload has a panel.
const (
	chartWidth, chartHeight = 840.0, 412.0
	plotTop, plotBottom     = 88.0, 288.0 // the positions of 100 % and of 0 %
	marginLeft, marginRight = 64.0, 28.0  // of each panel
	legendY                 = 366.0
)

// A pen is the style of one curve. Curves often lie on top of each other, so the pens differ in more than their colour.
type pen struct {
	colour, dashes string
	width, radius  float64
}

var pens = []pen{
	{"#0072b2", "none", 3, 2.5},
	{"#009e73", "10 5", 2, 4},
	{"#d55e00", "2 4", 2, 6},
	{"#a0459b", "6 6", 2, 8},
	{"#57606a", "none", 1, 1},
}

type point struct{ x, y float64 }

type chart struct {
	bytes.Buffer
	banded []string // the clients whose late calls are drawn
}

// drawOverload returns an SVG image. It has a background of its own, because an image cannot know the colour of the page.
func drawOverload(results []overloadResult) []byte {
	var c chart
	title := "Calls that succeed within " + formatDuration(worker.OverloadDeadline) + ", as a share of one node's capacity"
	fmt.Fprintf(&c, `<svg xmlns="http://www.w3.org/2000/svg" width="%g" height="%g" viewBox="0 0 %[1]g %[2]g" role="img" font-family="Helvetica, Arial, sans-serif" fill="#1f2328">
<title>%[3]s</title>
<rect width="100%%" height="100%%" rx="8" fill="#fff"/>
`, chartWidth, chartHeight, title)
	c.text(point{chartWidth / 2, 30}, "middle", 18, title)
	width := chartWidth / float64(len(results))
	for i, r := range results {
		c.panel(r, float64(i)*width+marginLeft, float64(i+1)*width-marginRight)
	}
	x := marginLeft
	for i, curve := range results[0].curves {
		c.line(pens[i%len(pens)], point{x, legendY}, point{x + 44, legendY})
		c.mark(pens[i%len(pens)], point{x + 22, legendY})
		c.text(point{x + 50, legendY + 5}, "start", 14, curve.label())
		x += 80 + 7*float64(len(curve.label()))
	}
	if c.banded != nil {
		slices.Sort(c.banded)
		note := "Pale band: " + strings.Join(slices.Compact(c.banded), " and ") + ", including the calls that succeed after the deadline"
		c.text(point{chartWidth / 2, legendY + 31}, "middle", 14, note)
	}
	c.WriteString("</svg>\n")
	return c.Bytes()
}

func (c *chart) panel(r overloadResult, left, right float64) {
	low, high := min(0.5, slices.Min(r.loads)), max(1, slices.Max(r.loads))
	x := func(load float64) float64 { return left + (right-left)*math.Log(load/low)/math.Log(high/low) }
	y := func(share float64) float64 { return plotBottom - share*(plotBottom-plotTop) }
	middle := (left + right) / 2
	c.text(point{middle, plotTop - 22}, "middle", 15, r.title)
	c.text(point{middle, plotBottom + 46}, "middle", 14, "offered load, log scale (1× is "+formatCount(r.capacity)+" calls/s)")
	for share := 0.0; share <= 1; share += 0.25 {
		c.line(pen{"#d0d7de", "none", 1, 0}, point{left, y(share)}, point{right, y(share)})
		c.text(point{left - 13, y(share) + 4}, "end", 13, fmt.Sprintf("%g %%", 100*share))
	}
	for _, load := range r.loads {
		c.text(point{x(load), plotBottom + 24}, "middle", 13, fmt.Sprintf("%g×", load))
	}
	for i, curve := range r.curves {
		p := pens[i%len(pens)]
		var inTime, withLate []point
		for j, load := range r.loads {
			s := curve.samples[j]
			inTime = append(inTime, point{x(load), y(s.PerSec / r.capacity)})
			withLate = append(withLate, point{x(load), y((s.PerSec + s.LatePerSec) / r.capacity)})
			c.mark(p, inTime[j])
		}
		// A smaller difference would be within the width of the band.
		if slices.ContainsFunc(curve.samples, func(s worker.Sample) bool { return s.LatePerSec > r.capacity/20 }) {
			const alpha = "40"
			c.line(pen{p.colour + alpha, "none", 10, 0}, withLate...)
			c.banded = append(c.banded, curve.label())
		}
		c.line(p, inTime...)
	}
}

func (c *chart) text(at point, anchor string, size int, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" text-anchor="%s" font-size="%d">%s</text>`+"\n", at.x, at.y, anchor, size, html.EscapeString(text))
}

func (c *chart) line(p pen, points ...point) {
	fmt.Fprintf(c, `<polyline fill="none" stroke="%s" stroke-width="%g" stroke-dasharray="%s" points="`, p.colour, p.width, p.dashes)
	for _, at := range points {
		fmt.Fprintf(c, " %.1f,%.1f", at.x, at.y)
	}
	c.WriteString("\"/>\n")
}

func (c *chart) mark(p pen, at point) {
	fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="%g" fill="none" stroke="%s" stroke-width="1.5"/>`+"\n", at.x, at.y, p.radius, p.colour)
}
