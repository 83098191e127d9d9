package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

var findingCount = desc("millrace_findings",
	"Resources that have a finding on this node. The active controller adds the findings about the metadata and the services.",
	"code", "severity", "muted")

func (f *Collector) collectFindings(out chan<- prometheus.Metric) {
	_, gauge := into(out)
	findings := f.findings()
	collectGroupFindings(out, findings, f.mutes(), f.knownGroups())
	for series, count := range finding.Tally(findings) {
		gauge(findingCount, float64(count), string(series.Code), series.Severity.String(), strconv.FormatBool(series.Muted))
	}
}
