package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

var (
	errSlotInUse = errors.New("each connector needs a slot.name of its own")
	errOtherLog  = errors.New("the server's WAL history has changed; restart the task")
)

// slot is a row of pg_replication_slots.
type slot struct {
	plugin, database string
	reader           uint32 // the process that uses it, or 0
	lost             bool
	lostBecause      string // its invalidation_reason, from PostgreSQL 17 on
	failover         bool
	confirmed        lsn
	retained         int64  // bytes of the log
	intoSegment      int64  // the bytes of its first segment that lie before the slot
	headroom         *int64 // bytes that may be written before it is lost; nil: no limit
	// idleSeconds is for how long no process has used it, and maxIdleSeconds is idle_replication_slot_timeout, or 0.
	idleSeconds, maxIdleSeconds int64
}

// lostBy returns the setting of the server that has caused the invalidation of the slot.
func (s *slot) lostBy() string {
	switch s.lostBecause {
	case "idle_timeout":
		return "idle_replication_slot_timeout"
	case "rows_removed":
		return "hot_standby_feedback"
	case "wal_level_insufficient":
		return "wal_level on the primary"
	}
	return "max_slot_wal_keep_size"
}

// slot returns the connector's slot, or nil.
func (k *catalog) slot() (*slot, error) {
	s := &slot{}
	err := k.db.QueryRow(k.ctx, `SELECT coalesce(plugin, ''), coalesce(database, ''), coalesce(active_pid, 0),
		coalesce(wal_status = 'lost', false) OR to_jsonb(s)->>'invalidation_reason' IS NOT NULL, to_jsonb(s) @> '{"failover": true}',
		coalesce(confirmed_flush_lsn, '0/0')::text, coalesce(`+logEnd("insert")+` - restart_lsn, 0)::int8, safe_wal_size,
		coalesce((restart_lsn - '0/0') % pg_size_bytes(current_setting('wal_segment_size')), 0)::int8, coalesce(to_jsonb(s)->>'invalidation_reason', ''),
		coalesce(extract(epoch FROM now() - (to_jsonb(s)->>'inactive_since')::timestamptz), 0)::int8,
		coalesce(extract(epoch FROM current_setting('idle_replication_slot_timeout', true)::interval), 0)::int8
		FROM pg_replication_slots s WHERE slot_name = $1`, slotName.Get(k.c)).
		Scan(&s.plugin, &s.database, &s.reader, &s.lost, &s.failover, &s.confirmed, &s.retained, &s.headroom, &s.intoSegment,
			&s.lostBecause, &s.idleSeconds, &s.maxIdleSeconds)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, err
	case s.database != database.Get(k.c):
		return nil, keyError(slotName, "the slot %s is not of this database; set another slot.name", slotName.Get(k.c))
	case s.plugin != "pgoutput":
		return nil, keyError(slotName, "the slot %s has the plug-in %s, and only pgoutput is supported; set another slot.name",
			slotName.Get(k.c), s.plugin)
	}
	return s, nil
}

// attach makes sure that the publication and the slot exist, and that they deliver all changes after the position.
// If they do not and the settings allow it, the position restarts at the slot, and missed is true.
func (s *session) attach(first bool) (exported string, missed bool, err error) {
	found, err := s.slot()
	if err != nil {
		return "", false, err
	}
	if found != nil && found.reader != 0 {
		return "", false, fmt.Errorf("process %d of the server is using the slot %s: %w", found.reader, slotName.Get(s.c), errSlotInUse)
	}
	h, err := s.history(found)
	if err != nil {
		return "", false, err
	}
	if why := gap(&s.at, found, h, mismatch.Get(s.c)); why != "" && !first {
		diverged := !h.has(&s.at)
		if err := s.acceptGap(why, found == nil); err != nil {
			return "", false, err
		}
		if s.started && diverged { // the worker may still report positions of the old log as stored
			return "", false, errOtherLog
		}
		missed = true
	} else if h.elsewhere(&s.at) {
		if err := s.moveOver(found, h); err != nil {
			return "", false, err
		}
	}
	usable := found != nil && !found.lost
	p := publisher{s.Task, s.catalog, s.format.frame, s.at.Tables}
	if s.publication, s.listing, err = p.publish(usable && !first); err != nil { // the publication must be older than the slot
		return "", false, err
	}
	s.at.Timeline, s.at.System, s.at.Major = h.timeline, h.system, h.major
	if !usable {
		exported, err = s.createSlot(found != nil)
		return exported, missed, err
	}
	if s.at.commit != 0 && found.confirmed > s.at.commit {
		// Verdict: setting offset.mismatch.strategy: The task fails, unless the user has chosen this or has written the offset.
		s.Warn("the replication slot is ahead of the stored offset; continuing from the slot's position, so the changes between them may "+
			"be missing; check with millrace capture verify",
			"offset", s.at.commit, "slot", found.confirmed)
	}
	s.at.skipTo(found.confirmed)
	return "", missed, nil
}

// moveOver takes the position to the slot of another cluster, which has all later changes.
func (s *session) moveOver(found *slot, h logHistory) error {
	if s.started && found.confirmed < s.at.commit {
		return errOtherLog
	}
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	s.Warn("the server's system identifier has changed, as after pg_upgrade; continuing from its replication slot",
		"from_version", s.at.Major, "to_version", h.major, "offset", s.at.commit, "slot", found.confirmed)
	s.at.move(h.upgraded(&s.at, found))
	return nil
}

// acceptGap forgets the position in the WAL, or returns the error that fails the task.
func (s *session) acceptGap(why string, dropped bool) error {
	what := fmt.Sprintf("changes after %s are missing: the slot %s %s", s.at.commit, slotName.Get(s.c), why)
	if !s.mode.OnGap && !(dropped && slotDrop.Get(s.c)) {
		return fmt.Errorf("%s. Set snapshot.mode=when_needed to copy the tables again; rows that were deleted meanwhile stay in the topics", what)
	}
	// Verdict: setting snapshot.mode: The user has chosen which tables get a snapshot, and what follows a gap.
	s.Warn(what)
	s.at = position{initial: s.at.initial, state: s.at.state}
	s.at.Runs = runs{}
	return nil
}

func (s *session) history(found *slot) (logHistory, error) {
	system, err := pglogrepl.IdentifySystem(s.ctx, s.log)
	h := logHistory{system: system.SystemID, major: s.server.major, timeline: system.Timeline, end: system.XLogPos}
	if err == nil && !h.elsewhere(&s.at) && s.at.Timeline != 0 && s.at.Timeline < h.timeline {
		var file pglogrepl.TimelineHistoryResult
		file, err = pglogrepl.TimelineHistory(s.ctx, s.log, h.timeline)
		h.switches = string(file.Content)
	}
	if err == nil && h.has(&s.at) {
		h.rewritten, err = s.rewritten(found)
	}
	return h, err
}

// createSlot creates the slot, in place of a lost one if replace is true, and moves the position to its start.
func (s *session) createSlot(replace bool) (exported string, err error) {
	name, options := slotName.Get(s.c), "EXPORT_SNAPSHOT"
	if replace {
		if _, err := s.db.Exec(s.ctx, "SELECT pg_drop_replication_slot($1)", name); err != nil {
			return "", err
		}
	}
	if slotFailover.Get(s.c) {
		options = "(SNAPSHOT 'export', FAILOVER)"
	}
	pid := s.log.PID()
	defer capture.Every(s.ctx, time.Second, func(context.Context) { // a cancelled query would close the connection
		var blockers []int32
		if s.db.QueryRow(s.ctx, "SELECT pg_blocking_pids($1)", pid).Scan(&blockers) == nil && len(blockers) > 0 {
			s.Host.Report(connect.Report{Findings: []string{
				fmt.Sprintf("Creating the slot %s waits for the open transactions of the server's processes %d.", name, blockers)}})
		} else if s.server.standby {
			s.ReportActivity("creates the slot %s, and waits for the primary to log its open transactions; pg_log_standby_snapshot() there does so", name)
		}
	})()
	made, err := pglogrepl.ParseCreateReplicationSlot(s.log.Exec(s.ctx, "CREATE_REPLICATION_SLOT "+quote(name)+" LOGICAL pgoutput "+options))
	if err != nil {
		return "", fmt.Errorf("creating the slot %s: %w", name, err)
	}
	s.Host.Event("the slot is created", "slot", name, "at", made.ConsistentPoint)
	start, err := pglogrepl.ParseLSN(made.ConsistentPoint)
	s.at.skipTo(start)
	return made.SnapshotName, err
}

func (t *task) dropSlot(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	conn, _, err := dialLog(ctx, t.Config)
	if err == nil {
		defer hangUp(conn)
		err = pglogrepl.DropReplicationSlot(ctx, conn, quote(slotName.Get(t.Config)), pglogrepl.DropReplicationSlotOptions{Wait: true})
	}
	if err != nil {
		// Verdict: harmless.
		t.Warn("the replication slot could not be dropped, and retains WAL; drop it with pg_drop_replication_slot",
			"slot", slotName.Get(t.Config), "error", err)
	}
}
