package mysql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// firstEvent is the offset at which each file of the log begins.
const firstEvent = 4

func startOf(p binlog.Position) binlog.Position {
	return binlog.Position{File: p.File, Offset: firstEvent}
}

// gapError reports that some changes are no longer in the binlog.
type gapError struct {
	at     binlog.Position
	cause  string
	tables []relation // none: all
}

func (g gapError) Error() string {
	return fmt.Sprintf("changes of %s are missing at %s: %s. Set snapshot.mode=when_needed to copy those tables again; "+
		"rows that were deleted meanwhile stay in their topics", g.subject(), g.at, g.cause)
}

func (g gapError) subject() string {
	if len(g.tables) == 0 {
		return "all tables"
	}
	return capture.Names(g.tables)
}

// gap returns the error of missing changes, or plans snapshots instead. Without tables, any table may lack changes.
func (s *stream) gap(at binlog.Position, cause string, tables ...relation) error {
	g := gapError{at, cause, tables}
	if !s.mode.OnGap {
		return g
	}
	if err := s.ifItFits(func() error { return s.copyAgain(at, tables) }); err != nil {
		return fmt.Errorf("planning the copy of %s, since %s: %w", g.subject(), cause, err)
	}
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	s.outside.Warn("the binlog has a gap, so tables are snapshotted again; rows that were deleted meanwhile stay in their topics",
		"tables", g.subject(), "at", at.String(), "cause", cause)
	return nil
}

func (s *stream) copyAgain(at binlog.Position, tables []relation) (err error) {
	if len(tables) == 0 {
		if tables, err = s.outside.captured(); err != nil {
			return err
		}
		s.holdUnannounced(tables)
		s.accounted = tableSet{} // a hidden table joins when it appears
	}
	jobs, err := jobsFor(s.config, tables)
	if err != nil {
		return err
	}
	for _, r := range tables {
		s.invalidateChunk(r)
		s.diverged(r, capture.RemovedRows)
	}
	if err := s.markUnlogged(at, withoutJobs(tables, jobs), completeness.Removed|completeness.Missing); err != nil {
		return err
	}
	s.Snapshot = capture.Enqueue(s.Snapshot, s.WithoutHeld(jobs)...)
	s.account(tables...)
	return nil
}

// logHistory describes which part of the binlog a server has.
type logHistory struct {
	server server
	files  []binlog.Position // the end of each, the oldest first; never empty
	head   fileID            // of the file with the name of the position's, if there is one

	purged   binlog.GTIDSet
	executed binlog.GTIDSet // MySQL's
	latest   []binlog.GTID  // MariaDB's last logged transaction of each server in each domain
	applied  []binlog.GTID  // MariaDB's last replicated transaction in each domain
	traces   []string       // what MySQL shows of its replication; see readTraces
}

func (h *logHistory) end() binlog.Position { return h.files[len(h.files)-1] }

// reaches reports whether the server has a file with the name of a position, and long enough.
func (h *logHistory) reaches(at binlog.Position) bool {
	return slices.ContainsFunc(h.files, func(end binlog.Position) bool { return end.File == at.File && end.Offset >= at.Offset })
}

// continues reports whether the server is known to have the very file that was read up to a position.
func (h *logHistory) continues(p *position) bool {
	return p.Log != fileID{} && h.reaches(p.at) && h.head.Created == p.Log.Created && h.head.Server == p.Log.Server
}

// missing says why the log cannot give all changes after a position, or returns "". behind: replication may still fix that.
func (h *logHistory) missing(p *position) (cause string, behind bool) {
	identified := p.Log != fileID{}
	sameServer := p.Log.isOf(h.server)
	purged := p.at.Compare(startOf(h.files[0])) < 0
	switch {
	case sameServer && p.Log.Interrupted:
		return "the server has run without log_bin, or as a replica without log_slave_updates", false
	case sameServer && !purged && !h.continues(p): // GTIDs prove nothing then, since the server uses their numbers again
		return "the server's log is not the one that was read, as after a reset, a restore, or a crash without sync_binlog=1", false
	case sameServer && p.gtids == nil && p.OwnOnly && slices.ContainsFunc(h.traces, p.isNew):
		return "the server had no log_slave_updates, and has been a replica since, so its log may lack those changes", false
	case p.gtids != nil && h.server.gtids:
		return h.missingGTIDs(p)
	case h.continues(p), !identified && h.reaches(p.at):
		return "", false
	case identified && !sameServer:
		return "the position is in the log of another server, and a failover needs GTIDs", false
	case purged:
		return "the server has purged that file, and its log begins with " + h.files[0].File, false
	}
	return "the server's log does not have that position, and ends at " + h.end().String(), false
}

func (h *logHistory) missingGTIDs(p *position) (cause string, behind bool) {
	if lacked := h.lacks(p); lacked != "" && !h.continues(p) { // a server sends a transaction before it counts as executed
		return fmt.Sprintf("the server lacks the transactions %.300s, which the topics have", lacked), true
	}
	if lost := h.purged.Minus(*p.gtids); !lost.IsEmpty() {
		return fmt.Sprintf("the server has purged the log of transactions that were not read (%.300s)", lost.String()), false
	}
	if i := slices.IndexFunc(h.applied, func(g binlog.GTID) bool { return h.unlogged(g, p) }); i >= 0 {
		return fmt.Sprintf("the server has the transactions up to %s from a backup, or from replication without log_slave_updates, "+
			"so its log lacks them", h.applied[i]), false
	}
	return "", false
}

// unlogged reports whether an entry of MariaDB's gtid_slave_pos includes transactions that neither the log nor the topics have.
// MySQL counts such transactions as purged.
func (h *logHistory) unlogged(g binlog.GTID, p *position) bool {
	switch {
	case covers(h.latest, g):
		return false
	case h.server.logsReplicated() && !(p.OwnOnly && p.Log.isOf(h.server)):
		// A replica counts the transactions that it filters out too, so only an empty domain is proof.
		start := binlog.GTID{Domain: g.Domain, Server: g.Server}
		return p.gtids.Has(start) && !p.gtids.Has(g) && !slices.ContainsFunc(h.latest, func(l binlog.GTID) bool { return l.Domain == g.Domain })
	case !p.isNew(g.String()):
		return false
	}
	return p.Log.isOf(h.server) || !p.gtids.Has(g) // in the same log, the position may have jumped over them
}

// covers compares server ids too, since a promoted replica that was behind uses the same numbers again.
func covers(latest []binlog.GTID, g binlog.GTID) bool {
	return slices.ContainsFunc(latest, func(l binlog.GTID) bool { return l.Domain == g.Domain && l.Server == g.Server && l.Number >= g.Number })
}

// lacks returns the transactions that are written, wholly or in part, and that the server does not have.
func (h *logHistory) lacks(p *position) string {
	written := p.gtids.Clone()
	for _, part := range p.Partial {
		if g, err := binlog.ParseGTID(part.ID); err == nil {
			written.Add(g)
		}
	}
	if !h.server.mariaDB {
		written = written.Minus(h.executed)
		return written.String()
	}
	var lacked []string
	for text := range strings.SplitSeq(written.String(), ",") {
		if g, err := binlog.ParseGTID(text); err != nil || !covers(h.latest, g) && !covers(h.applied, g) {
			lacked = append(lacked, text)
		}
	}
	return strings.Join(lacked, ",")
}
