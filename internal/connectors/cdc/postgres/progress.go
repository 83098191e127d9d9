package postgres

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// reportSnapshot publishes the progress of a blocking snapshot, during which the WAL is not streamed.
func (s *session) reportSnapshot(jobs []job) { s.Host.Report(s.progress(jobs, false)) }

// reportDone publishes that the task has finished, in a snapshot mode that does not stream.
func (s *session) reportDone() {
	r := s.progress(nil, false)
	r.Progress = []string{s.Sentence("is done: with snapshot.mode=%s it reads no log", snapshotMode.Get(s.c))}
	s.Host.Report(r)
}

// streamProgress returns the progress of streaming and of incremental snapshots, for the lag monitor. waited is how long the worker has not accepted
// a batch.
func (f *walReader) streamProgress(waited time.Duration) capture.StreamProgress {
	r := f.progress(slices.Concat(f.at.Incremental, f.at.Snapshot), true)
	switch openTransactions := f.stream.window.waitsFor; {
	case len(f.at.Incremental) == 0:
	case f.at.Paused:
		r.Progress = append(r.Progress, "The copy is paused until the signal resume-snapshot.")
	case f.snapshotFinding != "":
		r.Findings = append(r.Findings, f.snapshotFinding)
	case len(openTransactions) > 0 && f.server.standby:
		r.Progress = append(r.Progress, "The copy waits for the transactions that were open on the primary when it began.")
	case len(openTransactions) > 0:
		r.Progress = append(r.Progress, fmt.Sprintf("The copy waits for %d open transactions that write to the table.", len(openTransactions)))
	}
	for _, finding := range []string{f.refreshFinding, f.heartbeatFinding} {
		if finding != "" {
			r.Findings = append(r.Findings, finding)
		}
	}
	return capture.StreamProgress{Read: uint64(f.at.commit), Stored: f.stored.Load(), Steps: f.steps, Position: f.at.commit.String(),
		MinLag: f.behind + waited, Report: r}
}

// progress returns the report for the remaining snapshot jobs, with the findings about the captured tables.
func (s *session) progress(jobs []job, streaming bool) connect.Report {
	p := capture.Progress{Tables: len(jobs), Streaming: streaming, LastSignal: s.at.LastSignal}
	if len(jobs) > 0 {
		t := s.byOID[jobs[0].Table]
		p.Table, p.Rows, p.Estimate = t.String(), jobs[0].Rows, t.estimate
	}
	findings, others := s.heldRootFindings()
	findings = append(findings, others.DivergenceFindings(s.Host.Connector, func(oid uint32) string {
		if t := s.byOID[oid]; t != nil {
			return t.String()
		}
		return fmt.Sprint("OID ", oid) // until the next listing
	})...)
	findings = append(findings, s.partitionFindings...)
	findings = append(findings, s.at.Protected.findings(s.byOID, s.format.frame)...)
	// Verdict: open: The offset has no room to follow further columns through DDL.
	findings.Add(len(s.unwatched) > 0, "Schema changes of %s are not detected, because the offset has no room for so many columns. "+
		"Divide the tables among several connectors, or set schema.change.handling.mode=ignore.", s.unwatched)
	r := s.ReportOf(p)
	r.Findings = append(r.Findings, findings...)
	return r
}
