package canary

import (
	"io"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

// WriteMetrics writes the metrics in the text format of Prometheus. It may be called at any time, by any goroutine.
func (t *Test) WriteMetrics(w io.Writer) {
	p := t.Progress()
	records := metrics.Counter("millrace_test_records_total", "Records by what has happened to them.").
		Add(float64(p.Records.Sent), "state", "sent").
		Add(float64(p.Records.Verified), "state", "verified").
		Add(float64(p.Records.Aborted), "state", "aborted").
		Add(float64(p.Records.Failed), "state", "failed").
		Add(float64(p.Records.Unchecked), "state", "unchecked").
		Add(float64(p.Records.Reread), "state", "reread")
	violations := metrics.Counter("millrace_test_violations_total", "Cases of wrong data.")
	for _, kind := range check.Kinds {
		violations.Add(float64(p.Violations[kind]), "kind", string(kind))
	}

	failures := metrics.Counter("millrace_test_errors_total", "Errors that the client library did not retry.")
	outages := metrics.Counter("millrace_test_outages_total", "Outages that have begun.")
	downtime := metrics.Counter("millrace_test_outage_seconds_total", "Time spent in outages.")
	current := metrics.Gauge("millrace_test_current_outage_seconds", "The length of the ongoing outage, or 0.")
	latency := &dto.MetricFamily{
		Name: new("millrace_test_latency_seconds"),
		Help: new("Time until an operation succeeded, with retries."),
		Type: dto.MetricType_HISTOGRAM.Enum(),
	}
	t.locked(func(time.Time) {
		for _, summary := range p.Operations {
			o, name := t.stats.operations[summary.Operation], string(summary.Operation)
			failures.Add(float64(o.errors), "operation", name)
			outages.Add(float64(o.outages), "operation", name)
			downtime.Add(o.outageSeconds, "operation", name)
			seconds := 0.0
			if o.outage.Ongoing {
				seconds = o.outage.Seconds
			}
			current.Add(seconds, "operation", name)
			labels := []*dto.LabelPair{{Name: new("operation"), Value: &name}}
			latency.Metric = append(latency.Metric, &dto.Metric{Label: labels, Histogram: o.latency.export()})
		}
	})
	metrics.Write(w, records, violations, failures, outages, downtime, current)
	metrics.WriteGathered(w, []*dto.MetricFamily{latency}) // it fails only if the reader has left
}

// export keeps one bound for each doubling.
func (h *histogram) export() *dto.Histogram {
	exported := &dto.Histogram{SampleCount: new(uint64(h.count)), SampleSum: new(h.seconds)}
	var total uint64
	for bucket, n := range h.buckets[:boundedBuckets] {
		total += uint64(n)
		if bucket%bucketsPerDoubling == 0 {
			bound := upperBound(bucket).Seconds()
			exported.Bucket = append(exported.Bucket, &dto.Bucket{CumulativeCount: new(total), UpperBound: &bound})
		}
	}
	return exported
}
