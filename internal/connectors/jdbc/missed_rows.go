package jdbc

import (
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Some servers and tables let a row appear behind the stored position although the source waits for the transactions that it sees. The
// source stops there before it reads a row. Unlike a CDC connector, it holds nothing in the database while it is stopped.

var missedRows = connect.Optional("missed.rows.handling.mode", "fail",
	"What happens if the source cannot rule out missing rows, as on a replica or with a sequence that caches ids: the task fails, or it "+
		"logs a warning and reads on. Only Millrace has this key.", connect.OneOf("fail", "warn"))

// mayMissRows returns an error, unless a setting accepts the loss.
func (s *source) mayMissRows(t *table, cause, remedy string) error {
	if missedRows.Get(s.c) == "fail" && maxWait.Get(s.c) != 0 {
		return errorf(fatal, "%s, so rows could be missed. %s. To accept the risk, set missed.rows.handling.mode=warn", cause, remedy)
	}
	// Verdict: setting missed.rows.handling.mode transaction.wait.max.ms: The default fails the task.
	s.warnOnce(t, "rows can be missed", "cause", cause, "remedy", remedy)
	return nil
}

// hidesTransactions is mayMissRows for a server that does not show all open transactions. A delay takes the place of waiting for them.
func (s *source) hidesTransactions(t *table, cause, remedy string) error {
	if t.from == nil || usesTime(s.c) && delay.Get(s.c) > 0 {
		return nil
	}
	return s.mayMissRows(t, cause, remedy+", or use a mode with a timestamp, and set timestamp.delay.interval.ms above the longest "+
		"transaction plus any replication lag")
}

// nullCheckInterval limits the cost of checkNullRows, which may scan a table. A late check loses nothing, because the rows stay.
const nullCheckInterval = time.Minute

// checkNullRows reports a row that the source does not read, because it has no position. A stop would save nothing, because the row is
// read once it gets one, and would hold up the task's other tables.
func (s *source) checkNullRows(t *table, l *layout) error {
	if t.from == nil || nonNull.IsSet(s.c) || time.Since(t.nullsChecked) < nullCheckInterval {
		return nil
	}
	columns := l.times
	if len(columns) == 0 {
		columns = []string{l.id}
	}
	if slices.ContainsFunc(columns, func(name string) bool { return l.notNull[name] }) {
		return nil
	}
	q := &selection{layout: l}
	if len(l.times) > 0 {
		q.where(l.changed() + " IS NULL")
	} else {
		q.where(l.db.quote(l.id) + " IS NULL")
	}
	p, found, err := s.newest(t, q)
	if err == nil && found && p.time == "" && (len(l.times) > 0 || p.idBound == atNullID) { // in MySQL, IS NULL also finds zero dates
		cause := "a row has null in " + strings.Join(columns, " and ")
		// Verdict: exception: A row without a position stays in its table, and is read once it has one. A stop would hold up the task's other
		// tables.
		s.warnOnce(t, "rows are left out", "cause", cause)
		// Verdict: exception: A row without a position stays in its table, and is read once it has one. A stop would hold up the task's other
		// tables.
		s.t.ReportLoss(connect.Loss{Subject: t.topic, Cause: "null position", Text: "The topic " + t.topic + " lacks rows, because " + cause +
			". If that is intended, set validate.non.null=false. Otherwise give such rows a new id or the current time."})
	}
	if err == nil {
		t.nullsChecked = time.Now()
	}
	return err
}
