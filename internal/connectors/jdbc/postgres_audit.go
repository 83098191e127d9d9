package jdbc

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

func (s *postgresWriter) printed(t *target, column string) string {
	if declared := t.columns[column].declared; strings.HasPrefix(declared, "timestamp") && strings.HasSuffix(declared, "with time zone") {
		return "(" + quoted(column) + " AT TIME ZONE 'UTC')::text"
	}
	return quoted(column) + "::text"
}

var typeModifier = regexp.MustCompile(`\([\d,]+\)`)

// equality casts the term without the column's precision, which would hide a rounded value. Not all types have an operator =, so it
// compares texts, except where equal values can have several.
func (s *postgresWriter) equality(t *target, column, term string) string {
	declared := t.columns[column].declared
	switch {
	case declared == "date": // a time of day is a difference, but not every date is a timestamp
		return fmt.Sprintf("CASE WHEN strpos(%[2]s::text, ':') > 0 THEN %[1]s IS NOT DISTINCT FROM %[2]s::text::timestamp "+
			"ELSE %[1]s IS NOT DISTINCT FROM %[2]s::text::date END", quoted(column), term)
	case strings.HasPrefix(declared, "numeric"), strings.HasPrefix(declared, "time"), strings.HasPrefix(declared, "character varying"):
		declared = typeModifier.ReplaceAllString(declared, "")
	default:
		return quoted(column) + "::text IS NOT DISTINCT FROM " + term + "::" + declared + "::text"
	}
	return quoted(column) + " IS NOT DISTINCT FROM " + term + "::" + declared
}

func (s *postgresWriter) beyond(names, terms []string) string {
	return "(" + strings.Join(names, ", ") + ") > (" + strings.Join(terms, ", ") + ")"
}

func (s *postgresWriter) selectAll(ctx context.Context, all []*statement) (rows [][]string, err error) {
	err = s.run(ctx, all, func(values [][]byte) {
		row := make([]string, len(values))
		for i, value := range values {
			row[i] = string(value)
		}
		rows = append(rows, row)
	})
	return rows, err
}

func (s *postgresWriter) number(st *statement, n int) string {
	st.args = append(st.args, []byte(strconv.Itoa(n)))
	return "$" + strconv.Itoa(len(st.args)) + "::int"
}

func (s *postgresWriter) digest(text string) string { return "hashtext(" + text + ")" }
