package postgres

import (
	"context"
	"errors"
)

// pageSize is that of the write-ahead log.
const pageSize = 8192

// logEndReader implements capture.Server. A keepalive does not give the end of the WAL: it has only the position up to which the sender has read.
type logEndReader struct {
	auxConn
	sender    uint32 // the server's process that sends the log
	last, end lsn    // the last answer, and the last end that LogEnd has returned
}

// endQuery also has what a standby has received and not replayed yet.
const endQuery = `
SELECT (CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
    ELSE pg_current_wal_flush_lsn() END)::text,
  pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver)`

// LogEnd implements capture.Server.
func (s *logEndReader) LogEnd(ctx context.Context) (uint64, error) {
	k, err := s.open(ctx)
	if err != nil {
		return 0, err
	}
	var flushed lsn
	var disconnected bool
	if err := k.db.QueryRow(ctx, endQuery).Scan(&flushed, &disconnected); err != nil {
		return 0, err
	}
	if disconnected {
		return 0, errors.New("the server is a standby, and receives no log from its primary")
	}
	return uint64(s.reachable(flushed)), nil
}

// reachable returns the last end that the sender can reach. The server flushes whole pages of an open transaction, and the sender
// cannot read the record at their end before more is flushed.
func (s *logEndReader) reachable(flushed lsn) lsn {
	switch {
	case flushed%pageSize != 0:
		s.end = flushed
	case flushed > s.last:
		s.end = s.last
	}
	s.last = flushed
	return s.end
}

// SenderWait implements capture.Server.
func (s *logEndReader) SenderWait(ctx context.Context) string {
	var event string
	var paused bool
	k, err := s.open(ctx)
	if err == nil {
		err = k.db.QueryRow(ctx, `SELECT coalesce((SELECT wait_event FROM pg_stat_activity WHERE pid = $1), ''),
			CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END`, s.sender).Scan(&event, &paused)
	}
	switch {
	case err != nil: // the next question about the end of the log reports it
	case paused:
		return "it is a standby whose replay is paused"
	case event == "WaitForStandbyConfirmation":
		return "it holds the changes back until the standbys of synchronized_standby_slots have them"
	case event != "":
		return "its sender has the wait event " + event
	}
	return ""
}
