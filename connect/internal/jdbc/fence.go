package jdbc

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// startMargin is how old a time must be before the source reads it. PostgreSQL takes the time of now() just before it lists the transaction.
	startMargin = 100 * time.Millisecond
	// xidMargin is the time that a transaction gets between taking an id or a time and its first write, where only transaction ids can be seen.
	xidMargin = time.Second

	firstWarning, laterWarnings = 5 * time.Second, time.Minute
)

// transaction is an open transaction of another session.
type transaction struct {
	ID       string // unique while the server runs
	Owner    string // for the log
	Prepared bool
	Relevant bool // it may have taken an id or a time for a row
}

// fence holds back the rows up to a bound until the transactions that were open when the bound was read have ended. See the package comment.
type fence struct {
	bound         position
	began, warnAt time.Time
	awaited       map[string]transaction // nil before the first list
	nextXID       int64                  // where locks can't be seen: the first transaction id that is not awaited; 0 before the first list
}

func newFence(bound position, now time.Time) *fence {
	return &fence{bound: bound, began: now, warnAt: now.Add(firstWarning)}
}

// blockers takes the transactions that are open now, and returns those that the fence still waits for. Later transactions don't count, so a
// busy database cannot block the source forever.
func (f *fence) blockers(open []transaction) (out []transaction) {
	first := f.awaited == nil
	before := f.awaited
	f.awaited = map[string]transaction{}
	for _, t := range open {
		if _, awaited := before[t.ID]; awaited || first && t.Relevant {
			f.awaited[t.ID] = t
			delete(before, t.ID)
		}
	}
	// PREPARE TRANSACTION ends a session's transaction without a commit, and nothing links the two. So any prepared one may continue one that ended.
	ended := slices.ContainsFunc(slices.Collect(maps.Values(before)), func(t transaction) bool { return !t.Prepared })
	for _, t := range open {
		if t.Prepared && ended {
			f.awaited[t.ID] = t
		}
		if _, awaited := f.awaited[t.ID]; awaited {
			out = append(out, t)
		}
	}
	return out
}

// passFence reports whether the rows up to the bound of a table's fence may be read.
func (s *source) passFence(t *table) (bool, error) {
	f, now := t.fence, time.Now()
	waited, limit := now.Sub(f.began), maxWait.Get(s.c)
	if s.xidsOnly && waited < xidMargin {
		t.next = f.began.Add(xidMargin)
		return false, nil
	}
	open, err := s.openTransactions(f)
	if sqlState(err) == "42501" && !s.xidsOnly {
		s.xidsOnly = true
		s.warnOnce(t, "the user may not read pg_locks or pg_stat_activity, so a transaction is awaited only from its first write on", "error", err)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	maps.DeleteFunc(s.abandoned, func(id string, _ bool) bool {
		return !slices.ContainsFunc(open, func(o transaction) bool { return o.ID == id })
	})
	if !s.xidsOnly {
		open = f.blockers(open)
	}
	open = slices.DeleteFunc(open, func(o transaction) bool { return s.abandoned[o.ID] })
	switch {
	case len(open) == 0:
		return true, nil
	case limit > 0 && waited >= limit:
		for _, o := range open {
			s.abandoned[o.ID] = true
			s.warn(t, "a transaction is open for longer than transaction.wait.max.ms; rows that it commits may be missed", "transaction", o.Owner)
		}
		return true, nil
	case !now.Before(f.warnAt):
		f.warnAt = now.Add(laterWarnings)
		s.warn(t, "new rows are held back by an open transaction, which may still commit earlier rows; end it, or set transaction.wait.max.ms",
			"transaction", open[0].Owner, "others", len(open)-1, "waited", waited.Round(time.Second))
	}
	t.next = now.Add(min(waited/8, 5*time.Second))
	return false, nil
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
func (s *source) openTransactions(f *fence) ([]transaction, error) {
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

func (s *source) transactions(sql string, args ...any) ([]transaction, error) {
	rows, err := s.conn.Query(s.ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[transaction])
}
