package jdbc

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/connect"
)

const repairAdvice = "run `millrace capture verify --repair` for the source table"

// tableLoss describes why a table differs from its source. The causes are stored. A text that names a record changes with each loss, so a
// verification that began earlier does not clear it.
func tableLoss(r *row, cause, format string, args ...any) connect.Loss {
	return connect.Loss{Subject: r.table, Cause: cause, Text: "The table " + r.table + " " + fmt.Sprintf(format, args...)}
}

// refusedChange is the error of a change event. The worker raises its finding if it skips the record.
type refusedChange struct {
	error
	loss connect.Loss
}

func (e refusedChange) Unwrap() error      { return e.error }
func (e refusedChange) Loss() connect.Loss { return e.loss }

func (s *sink) reject(r *row, m connect.Mark, cause error) error {
	s.progress.frozen = true
	if s.mapper.events != nil {
		const text = "lacks changes that were refused and skipped (the last is record %s). Remove the cause, and %s."
		// Verdict: setting errors.tolerance: The default fails the task, and so does a refusal that protects data. `connect skip` names one
		// record.
		cause = refusedChange{cause, tableLoss(r, "refused", text, m, repairAdvice)}
	}
	return s.t.Reject(m, cause)
}

// skipUnwritable skips a record that the database cannot store, so that it does not stop the other tables.
// It reports whether it has done so.
func (s *sink) skipUnwritable(r *row, m connect.Mark, cause error) bool {
	const unstorable = "lacks changes that were skipped, because %s (the last is record %s). " +
		"Correct the rows that `millrace capture verify` lists in the source, and " + repairAdvice + "."
	switch {
	case !s.skipsUnwritable:
		return false
	case errors.Is(cause, errNoKey):
		// The finding names no record, so a busy table stores it once. No verification can begin while such records are written.
		// Verdict: setting unwritable.record.handling.mode: The default fails the task.
		s.t.ReportLoss(tableLoss(r, "keyless", "lacks changes that were skipped, because records of %s have no key. "+
			"Give the source table a primary key, and %s.", m.TopicPartition().Topic, repairAdvice))
		// Verdict: setting unwritable.record.handling.mode: The default fails the task.
		s.t.Ignored(1, "as they have no key")
	case errors.Is(cause, errNUL):
		// Verdict: setting unwritable.record.handling.mode: The default fails the task.
		s.t.ReportLoss(tableLoss(r, "NUL", unstorable, "PostgreSQL cannot store a NUL character", m))
		// Verdict: setting unwritable.record.handling.mode: The default fails the task.
		s.t.Ignored(1, "as they have a NUL character")
	case errors.Is(cause, errNotFinite), errors.Is(cause, errYear):
		// Verdict: setting unwritable.record.handling.mode: The default fails the task.
		s.t.ReportLoss(tableLoss(r, "range", unstorable, "MySQL cannot store NaN, infinity or a year outside 1 to 9999", m))
		// Verdict: setting unwritable.record.handling.mode: The default fails the task.
		s.t.Ignored(1, "as they have a value that MySQL cannot store")
	default:
		return false
	}
	s.progress.frozen = true
	s.t.Done(m)
	return true
}

// reportLoss is warnOnce with a finding, for a column that does not keep its values exactly.
func (s *sink) reportLoss(r *row, column, text string) {
	if key := [2]string{r.table, column}; !s.rounded[key] {
		s.rounded[key] = true
		finding := fmt.Sprintf("In the column %s of the table %s, %s", column, r.table, text)
		if s.mapper.events != nil {
			finding += ", and " + repairAdvice
		}
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		s.t.ReportLoss(connect.Loss{Subject: r.table, Cause: "rounded " + column, Text: finding + cmp.Or(s.remedy(r), "."),
			Expected: s.tables[r.table] != nil && !s.mayHaveCreated(s.tables[r.table].columns[column])})
	}
	s.warnOnce(r, column, text)
}

// mayHaveCreated reports whether the sink, and not the user, may have chosen the precision of a column. Confluent's class does not mark
// its columns, but it gives each time six fractional digits.
func (s *sink) mayHaveCreated(c columnType) bool {
	if s.mapper.events != nil {
		return c.managed
	}
	coarse := c.time && c.declared != "date" && c.scale < 6
	return (s.evolves || autoCreate.Get(s.c)) && !coarse
}
