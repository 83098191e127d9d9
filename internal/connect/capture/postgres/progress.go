package postgres

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/capture"
)

// report reports the progress of a snapshot during which the log waits.
func (s *session) report(jobs []job) { s.Host.Report(s.progress(jobs, false)) }

func (s *session) reportDone() {
	r := s.progress(nil, false)
	r.Progress = []string{s.Sentence("is done: with snapshot.mode=%s it reads no log", snapshotMode.Get(s.c))}
	s.Host.Report(r)
}

// standing returns how far the follower is. waited is for how long the worker has taken no batch.
func (f *follower) standing(waited time.Duration) capture.Stream {
	r := f.progress(slices.Concat(f.at.Incremental, f.at.Snapshot), true)
	switch open := f.stream.window.waitsFor; {
	case len(f.at.Incremental) == 0:
	case f.at.Paused:
		r.Progress = append(r.Progress, "The copy is paused until the signal resume-snapshot.")
	case f.obstacle != "":
		r.Findings = append(r.Findings, f.obstacle)
	case len(open) > 0 && f.server.standby:
		r.Progress = append(r.Progress, "The copy waits for the transactions that were open on the primary when it began.")
	case len(open) > 0:
		r.Progress = append(r.Progress, fmt.Sprintf("The copy waits for %d open transactions that write to the table.", len(open)))
	}
	for _, trouble := range []string{f.lookTrouble, f.beatTrouble} {
		if trouble != "" {
			r.Findings = append(r.Findings, trouble)
		}
	}
	return capture.Stream{Read: uint64(f.at.commit), Stored: f.stored.Load(), Steps: f.steps, Place: f.at.commit.String(),
		AtLeast: f.behind + waited, Report: r}
}

func (s *session) progress(jobs []job, streaming bool) connect.Report {
	p := capture.Progress{Tables: len(jobs), Streaming: streaming, LastSignal: s.at.LastSignal}
	if len(jobs) > 0 {
		t := s.byOID[jobs[0].Table]
		p.Table, p.Rows, p.Estimate = t.String(), jobs[0].Rows, t.estimate
	}
	findings, others := s.heldRootFindings()
	findings = append(findings, others.DoubtFindings(s.Host.Connector, func(oid uint32) string {
		if t := s.byOID[oid]; t != nil {
			return t.String()
		}
		return fmt.Sprint("OID ", oid) // until the next listing
	})...)
	findings = append(findings, s.partitionFindings...)
	findings = append(findings, s.at.Protected.findings(s.byOID, s.format.frame)...)
	findings.Add(len(s.unwatched) > 0, "Schema changes of %s are not detected, because the offset has no room for so many columns. "+
		"Divide the tables among several connectors, or set schema.change.handling.mode=ignore.", s.unwatched)
	r := s.ReportOf(p)
	r.Findings = append(r.Findings, findings...)
	return r
}
