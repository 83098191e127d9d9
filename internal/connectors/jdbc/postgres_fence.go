package jdbc

import (
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// xidMargin is the time that a transaction gets between taking an id or a time and its first write, where only transaction ids can be seen.
const xidMargin = time.Second

func (s *postgresReader) blockers(t *table) (open, awaited []transaction, err error) {
	if s.xidsOnly && time.Since(t.fence.began) < xidMargin {
		t.next = t.fence.began.Add(xidMargin)
		return nil, nil, errNotYet
	}
	open, err = s.openTransactions(t.fence)
	if sqlState(err) == "42501" && !s.xidsOnly {
		const cause = "the user may not read pg_locks or pg_stat_activity, and sees a transaction only after its first write"
		if err := s.hidesTransactions(t, cause, "Grant SELECT on both"); err != nil {
			return nil, nil, err
		}
		s.xidsOnly = true
		return nil, nil, errNotYet
	}
	if err != nil || s.xidsOnly {
		return open, open, err
	}
	return open, t.fence.blockers(open), nil
}

// sessionsQuery lists the transactions of this database. Every user may read these columns; xact_start would need a role.
//
// For ids, a transaction is relevant if it has called nextval or written to a table: both take a RowExclusiveLock. Any sequence and table counts,
// because nothing records where an application gets its ids. For times ($1), every transaction is relevant, because now() is its start; only
// sessions that are known not to write are left out. Autovacuum has no user.
const sessionsQuery = `
SELECT l.virtualtransaction, format('pid %s, user %s, application %L', l.pid, a.usename, a.application_name), false,
	EXISTS (SELECT FROM pg_class c WHERE c.oid = ANY (l.written) AND c.relkind IN ('r', 'p', 'v', 'f', 'S') AND c.relpersistence <> 't')
	OR $1::bool AND coalesce(a.application_name, '') NOT IN ('pg_dump', '` + sourceApplication + `') AND l.pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
FROM (
	SELECT pid, virtualtransaction, array_agg(relation) FILTER (WHERE locktype = 'relation' AND mode = 'RowExclusiveLock') AS written
	FROM pg_locks WHERE pid <> pg_backend_pid() GROUP BY pid, virtualtransaction HAVING bool_or(locktype = 'virtualxid' AND mode = 'ExclusiveLock')
) l JOIN pg_stat_activity a USING (pid)
WHERE a.datname = current_database() AND a.usesysid IS NOT NULL ORDER BY l.pid`

const preparedQuery = `SELECT 'xid ' || transaction::text, format('prepared as %L, user %s', gid, owner), true, true FROM pg_prepared_xacts WHERE database = current_database()`

// xidsQuery returns the oldest open transaction id and the next one. A snapshot's xmax follows the newest that has ended, and open ones may be
// higher; age counts from the next one without using it up.
const xidsQuery = `SELECT txid_snapshot_xmin(s), txid_snapshot_xmax(s) + age((txid_snapshot_xmax(s) % 4294967296)::text::xid) FROM txid_current_snapshot() s`

// openTransactions lists the open transactions. Where locks can't be seen, it lists only the oldest, and only if the fence waits for it.
func (s *postgresReader) openTransactions(f *fence) ([]transaction, error) {
	if s.xidsOnly {
		var oldest, next int64
		if err := s.conn.QueryRow(s.ctx, xidsQuery).Scan(&oldest, &next); err != nil {
			return nil, err
		}
		if f.nextXID == 0 {
			f.nextXID = next
		}
		if oldest >= f.nextXID {
			return nil, nil
		}
		id := fmt.Sprint("xid ", uint32(oldest))
		return []transaction{{ID: id, Owner: id}}, nil
	}
	// In this order: a transaction is listed as prepared before it leaves its session.
	sessions, err := s.transactions(sessionsQuery, usesTime(s.c))
	if err != nil {
		return nil, err
	}
	prepared, err := s.transactions(preparedQuery)
	return append(sessions, prepared...), err
}

func (s *postgresReader) transactions(sql string, args ...any) ([]transaction, error) {
	rows, err := s.conn.Query(s.ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[transaction])
}
