package iceberg

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// The names of a task's gauges.
const (
	CommitsGauge = "iceberg_commits"
	PausedGauge  = "iceberg_paused_partitions"
)

// report publishes where the tables are, and why partitions are paused.
func (s *sink) report() {
	var r connect.Report
	for _, t := range s.sortedTargets() {
		if t.table != nil {
			r.Progress = append(r.Progress, fmt.Sprintf("The table %s is at %s.", t.name, t.table.Metadata().Location))
		}
	}
	for _, p := range s.parts {
		if p.problem != "" {
			r.Findings = append(r.Findings, p.problem)
		}
	}
	r.Gauges = []connect.Gauge{
		{Name: CommitsGauge, Help: "Commits of the task to its Iceberg tables since it started.", Value: s.commits},
		{Name: PausedGauge, Help: "Partitions that the task has paused, because their offsets do not fit an Iceberg table.", Value: int64(len(r.Findings))},
	}
	slices.Sort(r.Findings)
	r.Findings = slices.Compact(r.Findings)
	s.t.Report(r)
}
