package capture

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
)

var errSlotInUse = errors.New("each connector needs a slot.name of its own")

// slot is a row of pg_replication_slots.
type slot struct {
	plugin, database string
	reader           uint32 // the process that uses it, or 0
	lost             bool
	failover         bool
	confirmed        lsn
	retained         int64  // bytes of the log
	headroom         *int64 // bytes that may be written before it is lost; nil: no limit
}

// slot returns the connector's slot, or nil.
func (k *catalog) slot() (*slot, error) {
	s := &slot{}
	err := k.db.QueryRow(k.ctx, `SELECT coalesce(plugin, ''), coalesce(database, ''), coalesce(active_pid, 0),
		coalesce(wal_status = 'lost', false) OR to_jsonb(s)->>'invalidation_reason' IS NOT NULL, to_jsonb(s) @> '{"failover": true}',
		coalesce(confirmed_flush_lsn, '0/0')::text, coalesce(`+logEnd("insert")+` - restart_lsn, 0)::int8, safe_wal_size
		FROM pg_replication_slots s WHERE slot_name = $1`, slotName.Get(k.c)).
		Scan(&s.plugin, &s.database, &s.reader, &s.lost, &s.failover, &s.confirmed, &s.retained, &s.headroom)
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
// If they do not and the settings allow it, the position begins anew at the slot, and missed is true.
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
			return "", false, errors.New("the server has another log now; the task goes on when it is restarted")
		}
		missed = true
	}
	usable := found != nil && !found.lost
	if err := s.publish(usable && !first); err != nil { // the publication must be older than the slot
		return "", false, err
	}
	s.at.Timeline = h.timeline
	if !usable {
		exported, err = s.createSlot(found != nil)
		return exported, missed, err
	}
	if s.at.commit != 0 && found.confirmed > s.at.commit {
		s.warn("the slot is ahead of the stored offset; reading on from the slot", "offset", s.at.commit, "slot", found.confirmed)
	}
	s.at.skipTo(found.confirmed)
	return "", missed, nil
}

// acceptGap forgets the place in the log, or returns the error that fails the task.
func (s *session) acceptGap(why string, dropped bool) error {
	what := fmt.Sprintf("changes after %s are missing: the slot %s %s", s.at.commit, slotName.Get(s.c), why)
	if !s.mode.onGap && !(dropped && slotDrop.Get(s.c)) {
		return fmt.Errorf("%s. Set snapshot.mode=when_needed to copy the tables again; rows that were deleted meanwhile stay in the topics", what)
	}
	s.warn(what)
	s.at = position{initial: s.at.initial, state: s.at.state}
	s.at.Runs = runs{}
	return nil
}

func (s *session) history(found *slot) (history, error) {
	system, err := pglogrepl.IdentifySystem(s.ctx, s.log)
	h := history{timeline: system.Timeline, end: system.XLogPos}
	if err == nil && s.at.Timeline != 0 && s.at.Timeline < h.timeline {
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
	defer every(s.ctx, time.Second, func(context.Context) { // a cancelled query would close the connection
		var blockers []int32
		if s.db.QueryRow(s.ctx, "SELECT pg_blocking_pids($1)", pid).Scan(&blockers) == nil && len(blockers) > 0 {
			s.host.Report(connect.Report{Findings: []string{
				fmt.Sprintf("Creating the slot %s waits for the open transactions of the server's processes %d.", name, blockers)}})
		}
	})()
	made, err := pglogrepl.ParseCreateReplicationSlot(s.log.Exec(s.ctx, "CREATE_REPLICATION_SLOT "+quote(name)+" LOGICAL pgoutput "+options))
	if err != nil {
		return "", fmt.Errorf("creating the slot %s: %w", name, err)
	}
	s.host.Event("the slot is created", "slot", name, "at", made.ConsistentPoint)
	start, err := pglogrepl.ParseLSN(made.ConsistentPoint)
	s.at.skipTo(start)
	return made.SnapshotName, err
}

func (t *task) dropSlot(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	conn, err := dialLog(ctx, t.config)
	if err == nil {
		defer hangUp(conn)
		err = pglogrepl.DropReplicationSlot(ctx, conn, quote(slotName.Get(t.config)), pglogrepl.DropReplicationSlotOptions{Wait: true})
	}
	if err != nil {
		t.warn("the slot was not dropped, and keeps the log", "slot", slotName.Get(t.config), "error", err)
	}
}
