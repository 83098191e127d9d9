package main

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// curve is a contender's p99 in ms at each rate.
type curve struct {
	contender string
	latencies []series
}

// strokes give each system a colour, and dashes to the contenders without fsync.
var strokes = map[string]struct{ colour, dashes string }{
	onDisk:       {"#0072b2", "none"},
	inCache:      {"#0072b2", "6 4"},
	kafkaFsync:   {"#d55e00", "none"},
	kafkaDefault: {"#d55e00", "6 4"},
}

// The edges of the plot area.
const plotLeft, plotRight, plotTop, plotBottom = 70.0, 560.0, 64.0, 364.0

// chart is an SVG image with two logarithmic axes.
type chart struct {
	bytes.Buffer
	rates           []float64
	lowest, highest float64 // the powers of ten at the ends of the latency axis
}

func drawChart(rates []float64, curves []curve) []byte {
	c := &chart{rates: rates, highest: 1}
	for _, one := range curves {
		for _, ms := range slices.Concat(one.latencies...) {
			if !math.IsInf(ms, 1) {
				c.lowest = min(c.lowest, math.Floor(math.Log10(ms)))
				c.highest = max(c.highest, math.Ceil(math.Log10(ms)))
			}
		}
	}
	fmt.Fprintln(c, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 800 420" font-family="sans-serif" font-size="13">`)
	fmt.Fprintln(c, `<rect width="800" height="420" fill="white"/>`)
	c.text(plotLeft, 24, `font-size="16" font-weight="bold"`, "p99 of produce latency: one broker on one core, batches of 16 KB")
	c.text(plotLeft, 44, `fill="#555"`, "Median and range of the rounds. A line ends at the highest rate that the broker sustained.")
	c.drawAxes()
	for i, one := range curves {
		c.drawCurve(one, float64(i))
	}
	fmt.Fprintln(c, "</svg>")
	return c.Bytes()
}

func (c *chart) x(rate float64) float64 {
	const margin = 20
	return plotLeft + margin + (plotRight-plotLeft-2*margin)*math.Log(rate/c.rates[0])/math.Log(slices.Max(c.rates)/c.rates[0])
}

func (c *chart) y(ms float64) float64 {
	return max(plotTop, plotBottom-(plotBottom-plotTop)*(math.Log10(ms)-c.lowest)/(c.highest-c.lowest))
}

func (c *chart) drawAxes() {
	for power := c.lowest; power <= c.highest; power++ {
		ms := math.Pow(10, power)
		c.line(plotLeft, c.y(ms), plotRight, c.y(ms), `stroke="#ddd"`)
		c.text(plotLeft-6, c.y(ms)+4, `text-anchor="end"`, formatNumber(ms)+" ms")
	}
	for _, rate := range c.rates {
		c.text(c.x(rate), plotBottom+20, `text-anchor="middle"`, formatNumber(rate))
	}
	c.text((plotLeft+plotRight)/2, plotBottom+42, `text-anchor="middle"`, "throughput in MB/s")
}

func (c *chart) drawCurve(one curve, position float64) {
	s := strokes[one.contender]
	style := fmt.Sprintf(`stroke="%s" stroke-dasharray="%s" stroke-width="2"`, s.colour, s.dashes)
	var points []string
	for i, rounds := range one.latencies {
		if math.IsInf(middle(rounds), 1) {
			continue
		}
		x, y := c.x(c.rates[i])+3*position-4.5, c.y(middle(rounds)) // shifted, so that the ranges do not hide each other
		points = append(points, fmt.Sprintf("%.1f,%.1f", x, y))
		c.line(x, c.y(slices.Min(rounds)), x, c.y(slices.Max(rounds)), fmt.Sprintf(`stroke="%s" opacity="0.4"`, s.colour))
		fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s"/>`+"\n", x, y, s.colour)
	}
	fmt.Fprintf(c, `<polyline points="%s" fill="none" %s/>`+"\n", strings.Join(points, " "), style)
	legend := plotTop + 10 + 24*position
	c.line(plotRight+16, legend, plotRight+42, legend, style)
	c.text(plotRight+48, legend+4, "", strings.ReplaceAll(titles[one.contender], "`", ""))
}

func (c *chart) line(x1, y1, x2, y2 float64, style string) {
	fmt.Fprintf(c, `<line x1="%.1f" y1="%.1f" x2="%.1f" y2="%.1f" %s/>`+"\n", x1, y1, x2, y2, style)
}

func (c *chart) text(x, y float64, style, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" %s>%s</text>`+"\n", x, y, style, html.EscapeString(text))
}
