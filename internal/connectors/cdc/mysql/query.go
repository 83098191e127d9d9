package mysql

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// selectList returns the expressions of a row's cells. absent are the columns that a user's query lacks.
func (t *table) selectList(absent ...int) string {
	list := make([]string, len(t.columns))
	for i, a := range t.columns {
		list[i] = "NULL"
		switch {
		case slices.Contains(absent, i):
		case t.needs(i):
			list[i] = a.Select()
		case t.writer.Compares(i): // it may be excluded for its size
			list[i] = fmt.Sprintf("LEFT(%s, %d)", a.Select(), envelope.ComparedBytes)
		}
	}
	return strings.Join(list, ", ")
}

// boundList returns the expressions of a row's position in the table. In a chunk they follow the row's cells.
func (t *table) boundList() string {
	list := make([]string, len(t.key))
	for i, at := range t.key {
		list[i] = t.columns[at].Bound()
	}
	return strings.Join(list, ", ")
}

// keyOf returns the position of a row of a chunk, for Job.After.
func (t *table) keyOf(cells []envelope.Cell) (key []string) {
	for _, cell := range cells[len(t.columns):] {
		key = append(key, string(cell.Text))
	}
	return key
}

// beyond returns the condition for the rows after a key (">"), or for those up to and with it ("<"). It is "" without a key.
// The server would not use its index for a row constructor comparison, so each column has a term.
func (t *table) beyond(side string, key []string) (string, error) {
	var terms, equal []string
	for i, bound := range key {
		a, operator := t.columns[t.key[i]], side
		if t.descending[i] {
			operator = strings.Trim("<>", side)
		}
		differs, errDiffers := a.Compare(operator, bound)
		same, errSame := a.Compare("=", bound)
		if err := cmp.Or(errDiffers, errSame); err != nil {
			return "", fmt.Errorf("the position of the copy of %s: %w", t.relation, err)
		}
		terms = append(terms, strings.Join(append(equal, differs), " AND "))
		equal = append(equal, same)
	}
	if side == "<" {
		terms = append(terms, strings.Join(equal, " AND "))
	}
	return strings.Join(terms, " OR "), nil
}

// inRange returns the end of a query for the rows after one key, up to and with another, in their order. Each argument may be empty.
func (t *table) inRange(after, upTo []string, filter string) (string, error) {
	lower, errLower := t.beyond(">", after)
	upper, errUpper := t.beyond("<", upTo)
	order := make([]string, len(t.key))
	for i, at := range t.key {
		order[i] = mywire.Quote(t.Name, t.columns[at].Name)
		if t.descending[i] {
			order[i] += " DESC"
		}
	}
	return " FROM " + t.quoted() + where(lower, upper, filter) + " ORDER BY " + strings.Join(order, ", "), cmp.Or(errLower, errUpper)
}

// where leaves out empty conditions. A user's condition may end with a comment.
func where(conditions ...string) string {
	clause := " WHERE TRUE"
	for _, condition := range conditions {
		if condition != "" {
			clause += " AND (" + condition + "\n)"
		}
	}
	return clause
}

// selectWithin returns the start of a query that the server ends after a time. 0 is no limit.
func selectWithin(mariaDB bool, limit time.Duration) string {
	if mariaDB {
		return fmt.Sprintf("SET STATEMENT max_statement_time = %.3f FOR SELECT SQL_NO_CACHE ", limit.Seconds())
	}
	return fmt.Sprintf("SELECT /*+ MAX_EXECUTION_TIME(%d) */ ", limit.Milliseconds())
}
