package jdbc

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/digits"
)

// Kafka Connect and Millrace 0.9.0 store a key in milliseconds, or as a double. A key with all its digits would not find such a row, so an
// upsert would add a second one, and a deletion would miss it.

var keyPrecision = connect.Optional("key.precision.mode", "auto",
	"For a key with a time finer than a millisecond, or a number that a double rounds: exact writes all digits; connect drops them as "+
		"Kafka Connect does, so different keys can share a row; auto is exact, but fails the task if the table's rows lack such digits. "+
		"Only Millrace has this key.", connect.AnyCase("auto", "exact", "connect"))

// keyDigits says whether a field of the key has digits that Kafka Connect drops.
type keyDigits uint8

const (
	neverFine keyDigits = iota
	coarseKey           // this value has no such digits, but another value of its type can
	fineKey
)

// applyPrecision classifies a field of the key, and drops its digits with key.precision.mode=connect.
func (w *rowMapper) applyPrecision(f *field) {
	switch t := logical.Of(f.schema); {
	case f.value.SubMillis() != 0 || digits.Rounds(f.value):
		f.digits = fineKey
	case t == logical.KafkaTime || t == logical.KafkaTimestamp || f.value.Type() == connect.TypeFloat64:
		f.digits = coarseKey
	}
	if w.precision == "connect" {
		f.value = f.value.Rounded()
	}
}

// onlyInserts reports whether the sink never looks for a row by its key.
func (s *sink) onlyInserts() bool { return s.mode == "insert" && !s.mapper.remove }

// checkKeyPrecision fails the task before it writes a key that the table may have with fewer digits. It checks each column once, before the
// task has written its own rows.
func (s *sink) checkKeyPrecision(ctx context.Context, st *statement) error {
	for i := range st.row.fields {
		f := &st.row.fields[i]
		if f.digits == neverFine {
			continue
		}
		column, _ := s.db.column(st.table, f.name)
		if s.mapper.precision == "connect" && f.digits == fineKey {
			// Verdict: setting key.precision.mode: The default writes all digits of a key, or fails the task.
			s.reportLoss(st.row, column, "keys lose digits, so different keys can share a row; use a new table without key.precision.mode=connect")
		}
		if s.mapper.precision != "auto" || s.onlyInserts() {
			continue
		}
		tableColumn, isNumber := [2]string{st.table.name, column}, f.value.Type() == connect.TypeFloat64
		coarse, known := s.coarseKeys[tableColumn]
		var err error
		if !known {
			coarse, err = s.hasOnlyCoarseKeys(ctx, st.table, column, isNumber)
		}
		if err == nil && coarse && f.digits == fineKey { // this can read the whole table, so it is the last resort
			coarse, err = s.lacksFineKeys(ctx, st.table, column, isNumber)
		}
		if err != nil {
			return err
		}
		s.coarseKeys[tableColumn] = coarse
		if coarse && f.digits == fineKey {
			return errorf(fatal, "the column %s: the key has digits that Kafka Connect and Millrace 0.9.0 drop, and the sink has found none "+
				"in the table, so it could miss the key's row. If one of those has written the table, set key.precision.mode=connect; but if "+
				"TimestampConverter parses the key from a string, the table has wrong times, so rebuild it, or set time.precision.mode=connect "+
				"on that transform instead. Otherwise set key.precision.mode=exact (record: %s, table: %s, key: %s)",
				s.db.quote(column), st.row.mark, st.row.table, s.keyOf(st.row))
		}
	}
	return nil
}

// hasOnlyCoarseKeys reports whether a table has rows, of which a sample has no digits that Kafka Connect drops. It assumes so if the user
// may not read the table.
func (s *sink) hasOnlyCoarseKeys(ctx context.Context, t *target, column string, isNumber bool) (bool, error) {
	rows, err := s.sampleKeys(ctx, t, column, "")
	if err != nil && classify(err) == transient {
		return false, err
	}
	return err != nil || len(rows) > 0 && !hasFineKey(rows, isNumber), nil
}

// lacksFineKeys searches a whole table for keys that are long enough to have such digits, and reports whether it has found none.
func (s *sink) lacksFineKeys(ctx context.Context, t *target, column string, isNumber bool) (bool, error) {
	pattern := "%.____%"
	if isNumber {
		pattern = strings.Repeat("_", 16) + "%" // a double keeps 15 digits
	}
	rows, err := s.sampleKeys(ctx, t, column, fmt.Sprintf(" WHERE TRIM(TRAILING '0' FROM %s) LIKE '%s'", s.db.printed(t, column), pattern))
	if err != nil && classify(err) == transient {
		return false, err
	}
	return !hasFineKey(rows, isNumber), nil
}

func (s *sink) sampleKeys(ctx context.Context, t *target, column, where string) ([][]string, error) {
	query := fmt.Sprintf("SELECT %s FROM %s%s LIMIT 1000", s.db.printed(t, column), t.name, where)
	return s.db.selectAll(ctx, []*statement{{table: t, head: query}})
}

func hasFineKey(rows [][]string, isNumber bool) bool {
	return slices.ContainsFunc(rows, func(row []string) bool {
		if isNumber {
			return json.Valid([]byte(row[0])) && plainNumber.MatchString(row[0]) && digits.Rounds(connect.NumberValue([]byte(row[0])))
		}
		return fractionDigits(row[0]) > 3
	})
}
