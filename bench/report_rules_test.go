package main

import (
	"encoding/xml"
	"math"
	"strings"
	"testing"
	"time"
)

func TestGoalsAgainstKafka(t *testing.T) {
	for _, c := range []struct {
		ours sample
		want string
	}{
		{sample{throughput: 120, flushedThroughput: 55}, "| 1.2; 0.5 of the disk | ≥ 1.2, or 0.9 of the disk | met |"},
		{sample{throughput: 110, flushedThroughput: 110}, "| 1.1; 1 of the disk | ≥ 1.2, or 0.9 of the disk | met |"},
		{sample{throughput: 110, flushedThroughput: 55}, "| 1.1; 0.5 of the disk | ≥ 1.2, or 0.9 of the disk | **missed** |"},
		{sample{cpuPerGB: 5}, "| 0.5 | ≤ 0.5 | met |"},
		{sample{cpuPerGB: 6}, "| 0.6 | ≤ 0.5 | **missed** |"},
		{sample{brokerBusy: 40, clientBusy: 99}, "| client CPU; disk wait |"},
	} {
		var r report
		kafka := sample{throughput: 100, cpuPerGB: 10, diskBusy: 95}
		r.compare("load", map[string]samples{inCache: {c.ours}, kafkaDefault: {kafka}}, series{110}, bothFsync, neitherFsyncs)
		if text := r.String(); !strings.Contains(text, c.want) || strings.Contains(text, bothFsync.title) {
			t.Errorf("%v: want %q, and no table of absent contenders, in\n%s", c.ours, c.want, text)
		}
	}
}

func TestGoalsOfTheDefaultsAndOfThePreviousRelease(t *testing.T) {
	var r report
	r.compare("load", map[string]samples{
		onDisk:       {{throughput: 112, cpuPerGB: 1.1, memory: 90}},
		kafkaDefault: {{throughput: 100, cpuPerGB: 3, memory: 1200}},
		previous:     {{throughput: 112, cpuPerGB: 1}},
	}, nil, bothDefaults)
	for _, want := range []string{"| 1.12 | ≥ 1.1, or 0.9 of the disk | met |", "| 1.1 | ≤ 1.03 | **missed** |", "| 90; 1200 |"} {
		if text := r.String(); !strings.Contains(text, want) {
			t.Errorf("want %q in\n%s", want, text)
		}
	}
}

func TestRowsAndGoalsNameAColdKafka(t *testing.T) {
	r := report{cold: []warmUp{{"load", kafkaFsync}}}
	one := samples{{throughput: 1, cpuPerGB: 1}}
	r.compare("load", map[string]samples{onDisk: one, kafkaDefault: one, kafkaFsync: one}, nil, bothFsync, bothDefaults)
	if text := r.String(); strings.Count(text, "not warm") != 3 {
		t.Errorf("want a mark on the row with fsync and on its two goals in\n%s", text)
	}
}

func TestWarmUpEndsWhenLevel(t *testing.T) {
	for _, c := range []struct {
		speeds   series
		compiler float64
		want     bool
	}{
		{series{10, 10}, 0, false},
		{series{0, 0, 0}, 0, false},
		{series{10, 19, 19}, 0, false},
		{series{10, 19, 19, 20}, 0.4, false},
		{series{10, 19, 19, 20}, 0.02, true},
	} {
		var steps samples
		for _, speed := range c.speeds {
			steps = append(steps, sample{throughput: speed, compilerCores: c.compiler})
		}
		if steps.level() != c.want {
			t.Errorf("%v: want level to be %t", steps, c.want)
		}
	}
}

func TestChartOmitsRatesThatWereNotSustained(t *testing.T) {
	behind := math.Inf(1)
	svg := drawChart([]float64{10, 50, 100}, []curve{{onDisk, []series{{1, 1, 2}, {5, 10, behind}, {8, behind, behind}}}})
	var image struct {
		Points []struct {
			Y float64 `xml:"cy,attr"`
		} `xml:"circle"`
	}
	check(t, xml.Unmarshal(svg, &image))
	if p := image.Points; len(p) != 2 || p[0].Y != plotBottom || p[1].Y != plotTop || strings.Contains(string(svg), "Inf") {
		t.Errorf("want points at 1 and 10 ms in\n%s", svg)
	}
}

func TestTimelineShowsEachInterval(t *testing.T) {
	svg := drawTimeline("title", time.Minute, []timeline{{onDisk, series{1, 10}, series{10, 10}}})
	var image struct {
		Lines []struct {
			Points string `xml:"points,attr"`
		} `xml:"polyline"`
	}
	check(t, xml.Unmarshal(svg, &image))
	if l := image.Lines; len(l) != 2 || l[0].Points != "192.5,364.0 437.5,64.0" || l[1].Points != "192.5,64.0 437.5,64.0" {
		t.Errorf("want p99 from 1 to 10 ms, and p99.9 at 10 ms, in\n%s", svg)
	}
}
