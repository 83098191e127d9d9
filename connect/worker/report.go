package worker

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/system/metrics"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// inspectInterval is the longest pause between two calls of a source's Inspect, and the time that one call may take.
const inspectInterval = 30 * time.Second

// inspect keeps the report of a connector up to date until ctx ends. The first pauses are short, because its task is just starting.
func (r *run) inspect(ctx context.Context, class *connect.Source, c connect.Config) {
	defer r.inspected.Store(nil)
	for pauses := retry.Between(500*time.Millisecond, inspectInterval); ; {
		var report connect.Report
		err := recoverPanic(func() (err error) {
			ctx, cancel := context.WithTimeout(ctx, inspectInterval)
			defer cancel()
			if class.InspectStored != nil {
				report, err = class.InspectStored(ctx, c, r.w.offsets.Of(r.unit.Connector).Load)
			} else {
				report, err = class.Inspect(ctx, c)
			}
			return err
		})
		if err != nil {
			reason := strings.Join(strings.Fields(err.Error()), " ")
			report.Findings = append(report.Findings, fmt.Sprintf("The state of the source is unknown: %s.", reason))
		}
		r.inspected.Store(&report)
		if retry.Sleep(ctx, pauses.Next()) != nil {
			return
		}
	}
}

// report returns the last report of a unit that runs on this worker.
func (h *unitHistory) report() connect.Report {
	last := h.inspected.Load()
	if health := h.health.Load(); health != nil {
		last = health.Report.Load()
	}
	if last == nil {
		return connect.Report{}
	}
	return *last
}

func explanationOf(r connect.Report) rest.Explanation {
	e := rest.Explanation{Progress: r.Progress, Leaves: r.Leaves, Figures: map[string]int64{}}
	for _, g := range r.Gauges {
		e.Figures[g.Name] = g.Value
	}
	return e
}

// writeGauges writes the gauges of all reports.
func writeGauges(w io.Writer, prefix string, units map[herder.Unit]*unitHistory) {
	families := map[string]*metrics.Family{}
	for _, u := range sortedUnits(units) {
		labels := []string{"connector", u.Connector}
		if u.Task >= 0 {
			labels = taskLabels(u)
		}
		for _, g := range units[u].report().Gauges {
			if families[g.Name] == nil {
				families[g.Name] = metrics.Gauge(prefix+g.Name, g.Help)
			}
			families[g.Name].Add(float64(g.Value), labels...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(families)) {
		metrics.Write(w, families[name])
	}
}
