package jdbc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// mysqlActivity is what other sessions were doing. All tables of a task share it.
//
// A statement takes NOW() when it starts, and may take ids before InnoDB lists its transaction. So the fence waits for the running
// statements, and for the transactions that have written; those are the successors of statements that end.
//
// InnoDB refreshes information_schema.innodb_trx only when no session has read it for 100 ms. An old list could lack a transaction, so the
// source opens a transaction itself, and accepts a list only if it shows the query that is reading the list.
type mysqlActivity struct {
	at           time.Time // before both lists were read
	statements   []runningStatement
	transactions []transaction
	next         time.Time // of the next try
	stale        int       // lists in a row that were old
}

type runningStatement struct {
	transaction
	earliest time.Time // it did not start before this
}

const (
	listPause = 110 * time.Millisecond

	// cannotConvert is MySQL 9's error for a list of sessions or transactions in which a statement has a character of four bytes.
	cannotConvert = 3854

	// A trigger's statement hides the one that fired it. A SELECT in a trigger has INTO.
	// A scheduled event shows its statement under another command.
	statementsQuery = `SELECT id, user, time FROM information_schema.processlist
		WHERE id <> CONNECTION_ID() AND (command IN ('Query', 'Execute', 'Bulk_execute') OR info IS NOT NULL) AND user <> 'system user'
		AND (info IS NULL OR UPPER(info) NOT LIKE 'SELECT%' OR UPPER(info) LIKE '%INTO%')`
	innodbQuery = `SELECT /* %d */ trx_id, trx_started, trx_mysql_thread_id, IF(trx_mysql_thread_id = CONNECTION_ID(), trx_query, '')
		FROM information_schema.innodb_trx WHERE trx_rows_modified > 0 OR trx_lock_structs > 0 OR trx_mysql_thread_id = CONNECTION_ID()`
)

// checkProcessRight reads a table that needs the PROCESS privilege, and does not delay the renewal of InnoDB's list.
func (s *mysqlReader) checkProcessRight() error {
	const denied = 1227
	_, err := s.conn.All(s.ctx, "SELECT page_size FROM information_schema.innodb_cmp")
	if mysqlCode(err) == denied {
		return errorf(fatal, "the user may not see open transactions, so rows that are committed late would be missed; "+
			"run GRANT PROCESS ON *.* TO the user, or accept that with transaction.wait.max.ms=0")
	}
	return err
}

func (s *mysqlReader) blockers(t *table) (open, awaited []transaction, err error) {
	a, since := &s.activity, t.fence.began
	if t.layout.localTimes && s.serverOffset != s.offset { // the bound may be in the current second of another zone
		since = since.Add(t.layout.rounding + startMargin)
	}
	if now := time.Now(); now.After(since) && now.After(a.next) {
		if err := s.listActivity(); err != nil {
			return nil, nil, err
		}
	}
	if a.at.Before(since) && a.stale < 3 {
		t.next = a.next
		return nil, nil, errNotYet
	}
	if a.at.Before(since) {
		unknown := transaction{ID: since.String(), Owner: "unknown: other sessions read innodb_trx so often that it is not renewed, " +
			"or MySQL 9 refuses it because of a statement with an emoji"}
		return append(slices.Clone(a.transactions), unknown), []transaction{unknown}, nil
	}
	var earlier []transaction
	for _, st := range a.statements {
		open = append(open, st.transaction)
		if st.earliest.Before(since) {
			earlier = append(earlier, st.transaction)
		}
	}
	return append(open, a.transactions...), t.fence.blockers(append(earlier, a.transactions...)), nil
}

// listActivity renews the activity, unless InnoDB's list is old. Then it pauses longer, at random, so that tasks
// leave each other a gap.
func (s *mysqlReader) listActivity() error {
	now := mysqlActivity{at: time.Now()}
	statements, err := s.listStatements()
	if err != nil {
		return err
	}
	for _, r := range statements {
		seconds, _ := strconv.Atoi(r[2])
		entry := transaction{ID: "connection " + r[0], Owner: "a statement of connection " + r[0] + ", user " + r[1], Relevant: true}
		now.statements = append(now.statements, runningStatement{entry, now.at.Add(-time.Duration(max(seconds, 0)+1) * time.Second)})
	}
	var fresh bool
	if now.transactions, fresh, err = s.listTransactions(now.at.UnixNano()); fresh {
		s.activity = now
	} else {
		s.activity.stale++
	}
	s.activity.next = time.Now().Add(listPause + rand.N(listPause<<min(s.activity.stale, 6)))
	return err
}

// listStatements returns the rows of statementsQuery. If the server refuses that, SHOW PROCESSLIST serves. It truncates statements, so a
// long SELECT counts as a writer.
func (s *mysqlReader) listStatements() ([][]string, error) {
	const show, shownBytes = "SHOW PROCESSLIST", 100
	rows, err := s.conn.All(s.ctx, statementsQuery)
	if mysqlCode(err) != cannotConvert {
		return rows, err
	}
	sessions, err := s.conn.All(s.ctx, show)
	var writers [][]string
	for _, r := range sessions {
		id, user, command, seconds, info := r[0], r[1], r[4], r[5], strings.ToUpper(r[7])
		runs := command == "Query" || command == "Execute" || info != ""
		reads := info == show || strings.HasPrefix(info, "SELECT") && !strings.Contains(info, "INTO") && len(r[7]) < shownBytes
		if runs && !reads && user != "system user" {
			writers = append(writers, []string{id, user, seconds})
		}
	}
	return writers, err
}

func (s *mysqlReader) listTransactions(mark int64) (open []transaction, fresh bool, err error) {
	if err := s.conn.Exec(s.ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT"); err != nil {
		return nil, false, err
	}
	rows, err := s.conn.All(s.ctx, fmt.Sprintf(innodbQuery, mark))
	if mysqlCode(err) == cannotConvert { // the list counts as old
		return nil, false, s.conn.Exec(s.ctx, "COMMIT")
	}
	if err != nil {
		return nil, false, err
	}
	for _, r := range rows {
		id, started, connection, ownQuery := r[0], r[1], r[2], r[3]
		if strings.Contains(ownQuery, strconv.FormatInt(mark, 10)) {
			fresh = true
		} else {
			open = append(open, transaction{ID: id, Owner: "connection " + connection + ", since " + started, Successor: true, Relevant: true})
		}
	}
	return open, fresh, s.conn.Exec(s.ctx, "COMMIT")
}
