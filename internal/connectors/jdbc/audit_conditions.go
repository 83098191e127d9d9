package jdbc

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

// conditionLayouts has the forms of a time in a condition without its offset, each with a form that both databases read.
var conditionLayouts = map[string]string{
	time.DateOnly: time.DateOnly,
	time.DateTime: exactDateTime, "2006-01-02 15:04": exactDateTime, "2006-01-02T15:04:05": exactDateTime, "2006-01-02T15:04": exactDateTime,
	time.TimeOnly: exactTime, "15:04": exactTime,
}

const exactDateTime, exactTime = time.DateTime + ".999999999", time.TimeOnly + ".999999999"

// conditionTime returns a constant in a form that both databases read, or "" if it is no time.
func conditionTime(text string) (normal string, hasOffset bool) {
	for layout, to := range conditionLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t.Format(to), false
		}
		for _, offset := range []string{"Z07:00", "Z07"} {
			if t, err := time.Parse(layout+offset, text); err == nil && layout != time.DateOnly {
				return t.Format(to + "Z07:00"), true
			}
		}
	}
	return "", false
}

// constantOf returns the constant of a condition on a column. It refuses a time that the database might read as another than the user
// means: MariaDB takes a text that is no time for zero, the sink's session need not have the user's zone, and PostgreSQL ignores an
// offset for a column without a zone.
func constantOf(c rowdiff.Condition, column columnType) (string, error) {
	if !column.time {
		return c.Value, nil
	}
	zoned := strings.HasSuffix(column.declared, " with time zone") || column.declared == "timestamp" // the latter is MySQL's
	text, hasOffset := conditionTime(c.Value)
	var fault string
	switch {
	case text == "":
		fault = "is not a time such as '2026-01-31' or '2026-01-31 12:00+09'"
	case zoned && !hasOffset:
		fault = "has no offset from UTC, although the column has a time zone; write it as in '2026-01-31 00:00+09', with the offset that you mean"
	case hasOffset && strings.HasSuffix(column.declared, " without time zone"):
		fault = "has an offset from UTC, although the column has no time zone; write the time as the column has it"
	default:
		return text, nil
	}
	return "", fmt.Errorf("the condition compares %s with %q, which %s", c.Column, c.Value, fault)
}

// conditionSQL returns the SQL of a condition, and adds its argument to the statement.
func (a *Auditor) conditionSQL(st *statement, c rowdiff.Condition) (string, error) {
	column, exists := a.sink.db.column(a.table, c.Column)
	switch {
	case !c.Valid():
		return "", fmt.Errorf("%q is not a comparison operator", c.Operator)
	case !exists:
		return "", fmt.Errorf("the table %s lacks the column %q of the condition", a.table.name, c.Column)
	}
	constant, err := constantOf(c, a.table.columns[column])
	if err != nil {
		return "", err
	}
	term, err := a.sink.db.term(st, field{name: c.Column, value: connect.StringValue(constant)}, column)
	if err != nil {
		return "", fmt.Errorf("the condition on %s: %w", c.Column, err)
	}
	return "t." + a.sink.db.quote(column) + " " + c.Operator + " " + term, nil
}
