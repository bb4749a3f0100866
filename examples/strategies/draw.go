package main

import (
	"bytes"
	"fmt"
	"image/color"
	"os"
	"time"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
)

// The size of the chart in CSS pixels. The file has twice as many pixels in each direction, for
// sharp displays.
const (
	width, height = 800, 400
	pixel         = vg.Inch / 96
)

var (
	textColor = color.Gray{Y: 0x33}
	gridColor = color.Gray{Y: 0xe4}
	colors    = [len(strategies)]color.Color{ // these colours can be distinguished by people with colour blindness
		color.RGBA{0xd5, 0x5e, 0x00, 0xff},
		color.RGBA{0xc8, 0x8a, 0x00, 0xff},
		color.RGBA{0x00, 0x72, 0xb2, 0xff},
		color.RGBA{0x00, 0x8a, 0x64, 0xff},
	}
)

// gridLines are the horizontal lines of the chart, with their times in milliseconds.
var gridLines = plot.ConstantTicks{
	{Value: 1, Label: "1 ms"},
	{Value: 10, Label: "10 ms"},
	{Value: 100, Label: "100 ms"},
	{Value: 1000, Label: "1 s"},
}

// drawChart writes a PNG file with a panel for each cluster and a line for each strategy.
func drawChart(clusters []times, file string) error {
	p := plot.New()
	axes(p)
	for _, t := range clusters { // extend the vertical axis, to leave space for the headings
		p.Y.Max = max(p.Y.Max, 2*milliseconds(t.medians[0][len(counts)-1]))
	}
	var ticks plot.ConstantTicks
	for i, t := range clusters {
		left := float64(i * (len(counts) + 1))
		for j, n := range counts {
			ticks = append(ticks, plot.Tick{Value: left + float64(j), Label: fmt.Sprint(n)})
		}
		ticks[len(ticks)-1].Label += " keys"
		if err := panel(p, t, left, i == len(clusters)-1); err != nil {
			return err
		}
	}
	p.X.Tick.Marker = ticks
	return save(p, file)
}

// axes sets up the axes. The times have a logarithmic scale.
func axes(p *plot.Plot) {
	p.Title.Text = fmt.Sprintf("Time to read keys from a cluster whose nodes answer after %s", formatDuration(latency))
	p.Title.TextStyle = style(16, textColor, text.XCenter)
	p.Title.Padding = 12 * pixel
	p.Y.Scale = plot.LogScale{}
	p.Y.Min, p.Y.Max = 1, 1000
	p.Y.Tick.Marker = gridLines
	for _, axis := range []*plot.Axis{&p.X, &p.Y} {
		axis.LineStyle.Width, axis.Tick.LineStyle.Width = 0, 0
		axis.Tick.Label.Font = style(13, textColor, 0).Font
		axis.Tick.Label.Color = textColor
	}
}

// panel draws the times of one cluster. At the end of each line it writes the time for the largest
// number of keys. In the last panel it also writes the name of the strategy.
func panel(p *plot.Plot, t times, left float64, last bool) error {
	right := left + float64(len(counts)-1)
	p.Add(label((left+right)/2, p.Y.Max, fmt.Sprintf("%d masters", t.masters), style(14, textColor, text.XCenter)))
	for _, level := range gridLines {
		p.Add(&plotter.Line{
			XYs:   plotter.XYs{{X: left, Y: level.Value}, {X: right, Y: level.Value}},
			Color: gridColor, Width: pixel,
		})
	}
	at := 0.0 // vertical position of the label
	for w := len(strategies) - 1; w >= 0; w-- {
		if err := curve(p, left, t.medians[w][:], colors[w]); err != nil {
			return err
		}
		largest := t.medians[w][len(counts)-1]
		at = max(milliseconds(largest), at*1.55) // move the label up if it would overlap the label below
		name := formatDuration(largest)
		if last {
			name += "  " + strategies[w].name
		}
		p.Add(label(right+0.15, at, name, style(13, colors[w], text.XLeft)))
	}
	return nil
}

func curve(p *plot.Plot, left float64, took []time.Duration, c color.Color) error {
	var points plotter.XYs
	for i, d := range took {
		points = append(points, plotter.XY{X: left + float64(i), Y: milliseconds(d)})
	}
	line, dots, err := plotter.NewLinePoints(points)
	if err != nil {
		return err
	}
	line.LineStyle = draw.LineStyle{Color: c, Width: 2.5 * pixel}
	dots.GlyphStyle = draw.GlyphStyle{Color: c, Radius: 4 * pixel, Shape: draw.CircleGlyph{}}
	p.Add(line, dots)
	return nil
}

// formatDuration formats d with about two significant digits.
func formatDuration(d time.Duration) string {
	switch {
	case d >= time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d >= 10*time.Millisecond || d%time.Millisecond == 0:
		return fmt.Sprintf("%.0f ms", milliseconds(d))
	}
	return fmt.Sprintf("%.1f ms", milliseconds(d))
}

func style(size float64, c color.Color, align text.XAlignment) text.Style {
	return text.Style{
		Color:   c,
		Font:    font.Font{Typeface: "Liberation", Variant: "Sans", Size: vg.Length(size) * pixel},
		XAlign:  align,
		YAlign:  text.YCenter,
		Handler: plot.DefaultTextHandler,
	}
}

func label(x, y float64, words string, st text.Style) *plotter.Labels {
	return &plotter.Labels{
		XYs:       plotter.XYs{{X: x, Y: y}},
		Labels:    []string{words},
		TextStyle: []text.Style{st},
		// Move the text up a little, so that it looks centred. Its bounding box includes space below the baseline,
		// which most letters do not use.
		Offset: vg.Point{Y: 1.5 * pixel},
	}
}

func save(p *plot.Plot, file string) error {
	c := vgimg.PngCanvas{Canvas: vgimg.NewWith(vgimg.UseWH(width*pixel, height*pixel), vgimg.UseDPI(2*96))}
	p.Draw(draw.Crop(draw.New(c), 16*pixel, -12*pixel, 12*pixel, -18*pixel))
	var png bytes.Buffer
	if _, err := c.WriteTo(&png); err != nil {
		return err
	}
	return os.WriteFile(file, png.Bytes(), 0o666)
}
