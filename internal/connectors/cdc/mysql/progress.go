package mysql

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// busy notes that the session works, or waits for the worker, while it cannot run its periodic tasks.
func (s *session) busy() {
	s.steps++
	if time.Since(s.reported) >= time.Second {
		s.report()
	}
}

func (s *session) report() {
	s.reported = time.Now()
	if s.lagMonitor != nil {
		s.lagMonitor.Update(s.streamProgress())
		return
	}
	r := s.progress()
	if !s.stream.mode.Streams && s.stream.queue() == nil {
		r.Progress = append(r.Progress, s.Sentence("is done: with snapshot.mode=%s it reads no log", snapshotMode.Get(s.Config)))
	}
	s.Host.Report(r)
}

// streamProgress returns the progress of the stream, for the lag monitor.
func (s *session) streamProgress() capture.StreamProgress {
	p := s.stream
	r := capture.StreamProgress{Read: distance(p.read), Steps: s.steps, Position: p.at.String(), MinLag: time.Duration(s.logEndReader.behind.Load()),
		Report: s.progress()}
	if why := s.logEndReader.stopped.Load(); why != nil {
		list := &r.Report.Findings
		if *why == stoppedByHand { // as at a promotion
			list = &r.Report.Progress
		}
		*list = append(*list, fmt.Sprintf("The server takes writes, so it counts as a primary. Its replication does not run: %s.", *why))
	}
	switch stored := binlogPositionOf(*s.stored.Load()); {
	case stored == p.at:
		r.Stored = r.Read
	case distance(stored) <= r.Read: // otherwise it is in another server's log
		r.Stored = distance(stored)
	}
	if p.lastCommit != 0 && p.read.Compare(p.horizon) < 0 { // the lag monitor cannot know the age of a backlog
		r.MinLag = max(r.MinLag, time.Since(time.Unix(p.lastCommit, 0)))
	}
	return r
}

// uncopied returns the jobs, and those that the pending tables may get.
func (s *stream) uncopied() []job {
	var expected []job
	if s.mode.Copies {
		expected, _ = jobsFor(s.config, s.pending.tables) // join returns the error
	}
	return slices.Concat(s.Snapshot, s.Incremental, expected)
}

func (s *session) progress() connect.Report {
	const slow = time.Minute
	p, c := s.stream, &s.copy
	jobs := p.uncopied()
	copied := capture.Progress{Tables: len(jobs), Streaming: s.log != nil, LastSignal: p.LastSignal}
	if len(jobs) > 0 {
		copied.Table, copied.Rows, copied.Estimate = jobs[0].Table.String(), jobs[0].Rows, s.estimates[jobs[0].Table]
	}
	r := s.ReportOf(copied)
	switch waited := time.Since(c.moved); {
	case len(jobs) == 0:
	case len(p.Snapshot)+len(p.Incremental) == 0:
		r.Progress = append(r.Progress, fmt.Sprintf("The copy waits until the log is read up to %s.", p.pending.mark))
	case p.queue() == nil:
		r.Progress = append(r.Progress, "The copy is paused until the signal resume-snapshot.")
	case c.snapshotFinding != "":
		r.Findings = append(r.Findings, c.snapshotFinding)
	case c.interruptions.finding(jobs[0].Table) != "":
		r.Findings = append(r.Findings, c.interruptions.finding(jobs[0].Table))
	case c.held != nil && waited > time.Second:
		r.Progress = append(r.Progress, fmt.Sprintf("The copy waits until the log is read up to %s.", c.held.mark))
	case c.window != nil && len(c.chunks) == 0 && waited > slow:
		r.Findings = append(r.Findings, fmt.Sprintf("The snapshot of %s has got no rows for %s: its query is slow, "+
			"or the server has logged a transaction and does not commit it. A busy MySQL with XA transactions needs gtid_mode=ON.",
			copied.Table, waited.Round(time.Second)))
	}
	for _, finding := range []string{s.heartbeatFinding, s.lister.finding} {
		if finding != "" {
			r.Findings = append(r.Findings, finding)
		}
	}
	r.Findings = append(r.Findings, p.DivergenceFindings(s.Host.Connector, relation.String)...)
	return r
}
