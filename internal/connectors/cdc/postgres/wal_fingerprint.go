package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	tasks "github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// walFingerprint verifies that the server still has the WAL that the task has read. A server that is restored from a disk snapshot keeps its
// timeline and its slots, and writes other transactions at the same LSNs. Its slot is behind the position, as it also is after a crash.
//
//	the log ───┬───────┬──────────────┬── no transaction ──┬──▸
//	           From    the slot       End, at Micros       the position
type walFingerprint struct {
	Started int64  `json:"started"` // when the server had started, at the last check
	Options string `json:"options"` // of pgoutput; they choose the transactions that it sends
	From    lsn    `json:"from"`    // the connector has received all transactions from here to the position
	End     lsn    `json:"end"`     // of the last of them, or 0
	Micros  int64  `json:"micros"`  // the time of its commit
}

// pluginOptions returns the names and values of pgoutput's options.
func pluginOptions(c connect.Config, major int) [][2]string {
	options := [][2]string{{"proto_version", "1"}, {"publication_names", quote(publicationName.Get(c))}}
	if major >= 14 && envelope.WantsMessages(c) {
		options = append(options, [2]string{"messages", "true"})
	}
	if slotParams.Get(c) == "origin=none" {
		options = append(options, [2]string{"origin", "none"})
	}
	return options
}

// rewritten reports whether a server that has restarted has other transactions between its slot and the position than those received.
func (s *session) rewritten(found *slot) (bool, error) {
	var options []string
	for _, option := range pluginOptions(s.c, majorVersion(s.log)) {
		options = append(options, option[:]...)
	}
	t := &s.at.Trail
	if text := strings.Join(options, " "); t.Options != text {
		*t = walFingerprint{Options: text, From: s.at.commit}
	}
	before := t.Started
	if err := s.db.QueryRow(s.ctx, "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1e6)::int8").Scan(&t.Started); err != nil {
		return false, err
	}
	if t.Started == before || found == nil || found.lost {
		return false, nil
	}
	from := max(t.From, found.confirmed)
	if from >= s.at.commit {
		return false, nil
	}
	s.ReportActivity("compares the log of the restarted server with its position")
	last, err := s.lastCommit(options)
	switch {
	case sqlState(err) == noObject && found.confirmed < t.From: // that part was read with an earlier publication.name
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		s.Warn("PostgreSQL was restarted, and the connector cannot verify that the server still has all changes that were captured. The " +
			"WAL to compare is older than the current publication. Streaming continues. If the restart was a failover or a restore, " +
			"compare the sinks with the source using `millrace capture verify`")
		return false, nil
	case sqlState(err) == noObject:
		return false, s.lostPublication()
	case err != nil:
		return false, fmt.Errorf("reading the log before the position: %w", err)
	}
	same := last.TransactionEndLSN == t.End && last.CommitTime.UnixMicro() == t.Micros
	return !same && max(last.TransactionEndLSN, t.End) > from, nil
}

// lastCommit returns the last commit that the slot has before the position, or a zero message. The slot does not move.
func (s *session) lastCommit(options []string) (m pglogrepl.CommitMessage, err error) {
	k, err := dial(s.ctx, s.c) // database.initial.statements may have changed the role of the session's connection
	if err != nil {
		return m, err
	}
	defer k.close()
	if _, err := k.db.Exec(s.ctx, "SET statement_timeout = 0"); err != nil {
		return m, err
	}
	defer s.reportHoldups(k.db.PgConn().PID())()
	var data []byte // 'C', flags, the LSN of the commit, …
	err = k.db.QueryRow(s.ctx, `SELECT data FROM pg_logical_slot_peek_binary_changes($1, $2::text::pg_lsn, NULL, VARIADIC $3::text[])
		WHERE substr(data, 1, 1) = 'C' AND substr(data, 3, 8) < pg_lsn_send($2::text::pg_lsn) ORDER BY lsn DESC LIMIT 1`,
		slotName.Get(s.c), s.at.commit.String(), options).Scan(&data)
	if errors.Is(err, pgx.ErrNoRows) {
		return m, nil
	} else if err == nil {
		err = m.Decode(data[1:])
	}
	return m, err
}

// reportHoldups says why a process of the server that decodes the WAL waits, until stop is called. Otherwise the status would keep the
// error of the session before.
func (s *session) reportHoldups(pid uint32) (stop func()) {
	server, reported := &logEndReader{auxConn: auxConn{c: s.c, bare: true}, sender: pid}, false
	end := capture.Every(s.ctx, time.Second, func(ctx context.Context) {
		if holdup := server.SenderWait(ctx); holdup != "" {
			reported = true
			s.Host.Retrying(tasks.Wait("the restarted database to decode its WAL: " + holdup))
		}
	})
	return func() {
		end()
		server.close()
		if reported {
			s.Host.Retrying(nil)
		}
	}
}
