package main

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"time"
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

// chart is an SVG image with a logarithmic axis of latencies.
type chart struct {
	bytes.Buffer
	lowest, highest float64 // the powers of ten at the ends of the latency axis
}

// newChart draws the titles, and an axis that has room for the latencies.
func newChart(title, subtitle, xTitle string, latencies series) *chart {
	c := &chart{highest: 1}
	for _, ms := range latencies {
		if ms > 0 && !math.IsInf(ms, 1) {
			c.lowest = min(c.lowest, math.Floor(math.Log10(ms)))
			c.highest = max(c.highest, math.Ceil(math.Log10(ms)))
		}
	}
	fmt.Fprintln(c, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 800 420" font-family="sans-serif" font-size="13">`)
	fmt.Fprintln(c, `<rect width="800" height="420" fill="white"/>`)
	c.text(plotLeft, 24, `font-size="16" font-weight="bold"`, title)
	c.text(plotLeft, 44, `fill="#555"`, subtitle)
	for power := c.lowest; power <= c.highest; power++ {
		ms := math.Pow(10, power)
		c.line(plotLeft, c.y(ms), plotRight, c.y(ms), `stroke="#ddd"`)
		c.text(plotLeft-6, c.y(ms)+4, `text-anchor="end"`, formatNumber(ms)+" ms")
	}
	c.text((plotLeft+plotRight)/2, plotBottom+42, `text-anchor="middle"`, xTitle)
	return c
}

func (c *chart) finish() []byte {
	fmt.Fprintln(c, "</svg>")
	return c.Bytes()
}

// drawChart shows latency against throughput, which has a logarithmic axis too.
func drawChart(rates []float64, curves []curve) []byte {
	var all series
	for _, one := range curves {
		all = append(all, slices.Concat(one.latencies...)...)
	}
	c := newChart("p99 of produce latency: one broker on one core, batches of 16 KB",
		"Median and range of the rounds. A line ends at the highest rate that the broker sustained.", "throughput in MB/s", all)
	const margin = 20
	var xs []float64
	for i, rate := range rates {
		xs = append(xs, plotLeft+margin+(plotRight-plotLeft-2*margin)*math.Log(rate/rates[0])/math.Log(slices.Max(rates)/rates[0]))
		c.tick(xs[i], rate)
	}
	for i, one := range curves {
		c.drawCurve(one, xs, i)
	}
	return c.finish()
}

func (c *chart) drawCurve(one curve, xs []float64, position int) {
	s := strokes[one.contender]
	var points []string
	for i, rounds := range one.latencies {
		if math.IsInf(middle(rounds), 1) {
			continue
		}
		x, y := xs[i]+3*float64(position)-4.5, c.y(middle(rounds)) // shifted, so that the ranges do not hide each other
		points = append(points, fmt.Sprintf("%.1f,%.1f", x, y))
		c.line(x, c.y(slices.Min(rounds)), x, c.y(slices.Max(rounds)), fmt.Sprintf(`stroke="%s" opacity="0.4"`, s.colour))
		fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s"/>`+"\n", x, y, s.colour)
	}
	c.polyline(points, fmt.Sprintf(`stroke="%s" stroke-dasharray="%s" stroke-width="2"`, s.colour, s.dashes), titles[one.contender], position)
}

// timeline is a contender's latencies in ms for each interval of a run.
type timeline struct {
	contender string
	p99, p999 series
}

// drawTimeline shows latency against time.
func drawTimeline(title string, interval time.Duration, timelines []timeline) []byte {
	var all series
	for _, t := range timelines {
		all = slices.Concat(all, t.p99, t.p999)
	}
	c := newChart(title, fmt.Sprintf("Each point covers %v.", interval), "minutes", all)
	minutes := interval.Minutes() * float64(len(timelines[0].p99))
	x := func(minute float64) float64 { return plotLeft + (plotRight-plotLeft)*minute/minutes }
	for minute := 0.0; minute <= minutes; minute += math.Ceil(minutes / 10) {
		c.tick(x(minute), minute)
	}
	points := func(latencies series) (all []string) {
		for i, ms := range latencies {
			all = append(all, fmt.Sprintf("%.1f,%.1f", x((float64(i)+0.5)*interval.Minutes()), c.y(ms)))
		}
		return all
	}
	for i, t := range timelines {
		stroke := fmt.Sprintf(`stroke="%s" `, strokes[t.contender].colour)
		c.polyline(points(t.p99), stroke+`stroke-width="2"`, titles[t.contender]+": p99", 2*i)
		c.polyline(points(t.p999), stroke+`opacity="0.5"`, titles[t.contender]+": p99.9", 2*i+1)
	}
	return c.finish()
}

func (c *chart) y(ms float64) float64 {
	return min(plotBottom, max(plotTop, plotBottom-(plotBottom-plotTop)*(math.Log10(ms)-c.lowest)/(c.highest-c.lowest)))
}

func (c *chart) tick(x, value float64) {
	c.text(x, plotBottom+20, `text-anchor="middle"`, formatNumber(value))
}

// polyline draws a line, and its entry at a position in the legend.
func (c *chart) polyline(points []string, style, label string, position int) {
	fmt.Fprintf(c, `<polyline points="%s" fill="none" %s/>`+"\n", strings.Join(points, " "), style)
	y := plotTop + 10 + 24*float64(position)
	c.line(plotRight+16, y, plotRight+42, y, style)
	c.text(plotRight+48, y+4, "", strings.ReplaceAll(label, "`", ""))
}

func (c *chart) line(x1, y1, x2, y2 float64, style string) {
	fmt.Fprintf(c, `<line x1="%.1f" y1="%.1f" x2="%.1f" y2="%.1f" %s/>`+"\n", x1, y1, x2, y2, style)
}

func (c *chart) text(x, y float64, style, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" %s>%s</text>`+"\n", x, y, style, html.EscapeString(text))
}
