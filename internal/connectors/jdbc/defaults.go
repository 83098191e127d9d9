package jdbc

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// computed matches what Debezium puts into a schema for a default that the source computes, such as now() or gen_random_uuid().
var computed = regexp.MustCompile(`^(1970-01-01|0{8}-0{4})`)

// defaultClause returns the DEFAULT of a new column of Debezium's sink, or "". The default is needed because the source database gives it
// to existing rows without a change event, and because change events lack a column once the source has dropped it.
func (s *sink) defaultClause(t *target, r *row, f field, sqlType string) string {
	f, has, err := s.defaultOf(f)
	if !has {
		return ""
	}
	term := ""
	if err == nil {
		term, err = s.db.constant(f, sqlType)
	}
	if existing := t.kind != ""; err != nil || existing && f.logical != "" && computed.MatchString(f.value.String()) {
		if existing {
			// Verdict: elsewhere: The source database has filled a new column without change events. The CDC connector sends the rows again,
			// or reports that.
			s.warnOnce(r, f.name, "the sink cannot apply the default of a new column, so the existing rows of the target table have "+
				"null in it; snapshot the source table again")
		}
		return ""
	}
	return " DEFAULT " + term
}

// defaultOf returns a field with its default in place of its value, if a new column gets one.
func (s *sink) defaultOf(f field) (_ field, has bool, err error) {
	if s.mapper.events == nil || f.key || f.schema == nil {
		return f, false, nil
	}
	f.value, _ = f.schema.Default()
	f.unavailable = false
	if f.value.IsNull() {
		return f, false, nil
	}
	if f.logical != "" {
		err = f.convert(logical.Of(itemSchema(f.schema)), s.mapper.events.zone)
	}
	return f, true, err
}

var postgresEscapes = strings.NewReplacer(`\`, `\\`, "'", "''", "\x00", "")

func (s *postgresWriter) constant(f field, _ string) (string, error) {
	text := s.encoder.argument(&f, &columnType{})
	return "E'" + postgresEscapes.Replace(text) + "'", nil
}

func (s *mysqlWriter) constant(f field, sqlType string) (string, error) {
	name := strings.ToLower(strings.FieldsFunc(sqlType, func(c rune) bool { return c == '(' || c == ' ' })[0])
	c := columnType{declared: name, time: name == "date" || name == "datetime"}
	if f.value.Type() == connect.TypeBoolean {
		c.declared = "tinyint"
	}
	term, err := s.term(&statement{table: &target{columns: map[string]columnType{f.name: c}, round: s.round}, row: &row{}}, f, f.name)
	if slices.Contains([]string{"longtext", "longblob", "json"}, name) { // MySQL takes only an expression for these
		if bytes, isText := strings.CutPrefix(term, "_utf8mb4 "); isText { // MariaDB stores that form as a string without escapes
			term = "CONVERT(" + bytes + " USING utf8mb4)"
		}
		term = "(" + term + ")"
	}
	return term, err
}
