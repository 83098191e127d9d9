package capture

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
)

func (t *task) sentence(format string, args ...any) string {
	return fmt.Sprintf("Task %d %s.", t.host.Task, fmt.Sprintf(format, args...))
}

// say reports what the task does while it neither copies nor reads the log.
func (t *task) say(format string, args ...any) {
	t.host.Report(connect.Report{Progress: []string{t.sentence(format, args...)}})
}

// report reports the progress of a snapshot during which the log waits.
func (s *session) report(jobs []job) { s.host.Report(s.progress(jobs, 0)) }

func (s *session) reportDone() {
	r := s.progress(nil, 0)
	r.Progress = []string{s.sentence("is done: with snapshot.mode=%s it reads no log", snapshotMode.Get(s.c))}
	s.host.Report(r)
}

func (f *follower) reportStream(behind time.Duration) {
	r := f.progress(f.at.Incremental, 1)
	switch {
	case len(f.at.Incremental) == 0:
	case f.at.Paused:
		r.Progress = append(r.Progress, "The copy is paused until the signal resume-snapshot.")
	case f.obstacle != "":
		r.Findings = append(r.Findings, f.obstacle)
	case len(f.waitsFor) > 0:
		r.Progress = append(r.Progress, fmt.Sprintf("The copy waits for %d open transactions that write to the table.", len(f.waitsFor)))
	}
	r.Progress = append(r.Progress, f.sentence("reads the log at %s, %s behind the database", f.at.commit, behind.Round(time.Second)))
	r.Gauges = append(r.Gauges, connect.Gauge{
		Name: "capture_seconds_behind", Help: "Time from the commit of the last change to its reading.", Value: int64(behind.Seconds())})
	f.host.Report(r)
}

func (s *session) progress(jobs []job, streaming int64) (r connect.Report) {
	var rows, estimate int64
	if len(jobs) > 0 {
		t := s.byOID[jobs[0].Table]
		rows, estimate = jobs[0].Rows, t.estimate
		text := fmt.Sprintf("%d rows", rows)
		if estimate > 0 && estimate >= rows {
			text = fmt.Sprintf("%d of about %d rows", rows, estimate)
		}
		if len(jobs) == 2 {
			text += ", then 1 more table"
		} else if len(jobs) > 2 {
			text += fmt.Sprintf(", then %d more tables", len(jobs)-1)
		}
		r.Progress = []string{s.sentence("copies %s: %s", t, text)}
	}
	r.Findings = s.warnings.findings()
	if s.refusal != "" {
		r.Findings = append(r.Findings, s.refusal)
	}
	r.Gauges = []connect.Gauge{
		{Name: "capture_streaming", Help: "1 while a task reads the log, 0 while the log waits for a snapshot.", Value: streaming},
		{Name: "capture_snapshot_tables_remaining", Help: "Tables that are not copied yet.", Value: int64(len(jobs))},
		{Name: "capture_snapshot_rows", Help: "Rows that are read of the table that is being copied.", Value: rows},
		{Name: "capture_snapshot_rows_estimated", Help: "Rows of that table, by the server's statistics.", Value: estimate},
	}
	return r
}
