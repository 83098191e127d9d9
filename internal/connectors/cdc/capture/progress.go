package capture

import (
	"fmt"

	"github.com/millrace-io/millrace/connect"
)

// Sentence formats a status message whose subject is the task.
func (t *Task) Sentence(format string, args ...any) string {
	return fmt.Sprintf("Task %d %s.", t.Host.Task, fmt.Sprintf(format, args...))
}

// ReportActivity reports what the task does while it neither takes a snapshot nor reads the log.
func (t *Task) ReportActivity(format string, args ...any) {
	t.Host.Report(connect.Report{Progress: []string{t.Sentence(format, args...)}})
}

// Progress is the progress of a task's snapshots.
type Progress struct {
	Tables         int    // that are not copied yet
	Table          string // the first of them
	Rows, Estimate int64  // of that table
	Streaming      bool   // the log is read meanwhile
	LastSignal     int64  // see Snapshots
}

// ReportOf returns the report of a progress, with the task's warnings.
func (t *Task) ReportOf(p Progress) (r connect.Report) {
	if p.Tables > 0 {
		text := fmt.Sprintf("%d rows", p.Rows)
		if p.Estimate > 0 && p.Estimate >= p.Rows {
			text = fmt.Sprintf("%d of about %d rows", p.Rows, p.Estimate)
		}
		if p.Tables == 2 {
			text += ", then 1 more table"
		} else if p.Tables > 2 {
			text += fmt.Sprintf(", then %d more tables", p.Tables-1)
		}
		r.Progress = []string{t.Sentence("copies %s: %s", p.Table, text)}
	}
	r.Findings = t.Warnings.findings()
	if t.Refusal != "" {
		r.Findings = append(r.Findings, t.Refusal)
	}
	var streaming int64
	if p.Streaming {
		streaming = 1
	}
	r.Gauges = []connect.Gauge{
		{Name: "capture_streaming", Help: "1 while a task reads the log, 0 while the log waits for a snapshot.", Value: streaming},
		{Name: "capture_snapshot_tables_remaining", Help: "Tables that are not copied yet.", Value: int64(p.Tables)},
		{Name: "capture_snapshot_rows", Help: "Rows that are read of the table that is being copied.", Value: p.Rows},
		{Name: "capture_snapshot_rows_estimated", Help: "Rows of that table, by the server's statistics.", Value: p.Estimate},
	}
	if p.LastSignal != 0 {
		r.Gauges = append(r.Gauges, connect.Gauge{
			Name: "capture_last_signal", Help: "The highest id of signal.list that the task has taken.", Value: p.LastSignal})
	}
	return r
}
