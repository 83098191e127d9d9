package jdbc

import (
	"context"
	"encoding/json"
	"errors"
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
		"Kafka Connect does, so different keys can share a row; auto is exact, but fails the task in a table that the sink has "+
		"found neither empty nor with such digits. "+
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

// keyRecords is what the sink knows about the keys of its tables. A sample of a table can show only that it has exact keys, and not that it
// never had others, so the sink records what it has found before it writes its own rows.
type keyRecords struct {
	// exact has the columns whose keys have all digits, as TABLE COLUMN: the table was empty, or had such a key.
	exact connect.Facts[bool]
	// converted has the tables that were empty when the sink began to write keys which its transforms convert exactly.
	converted connect.Facts[bool]

	coarse map[[2]string]bool // by table and column: whether the task has found only coarse keys
	fresh  map[string]bool    // the tables that the task has checked, and whether they are in converted
}

func newKeyRecords(database string) keyRecords {
	return keyRecords{
		exact: connect.Facts[bool]{Kind: "exact keys", System: database}, coarse: map[[2]string]bool{},
		converted: connect.Facts[bool]{Kind: "exactly converted keys", System: database}, fresh: map[string]bool{},
	}
}

// recordOnce stores a fact, unless it is known. An Auditor has no store, and needs none.
func recordOnce(ctx context.Context, facts connect.Facts[bool], subject string) error {
	known, _, err := facts.Load(ctx, subject)
	if err == nil && !known {
		err = facts.Store(ctx, subject, true)
	}
	if errors.Is(err, connect.ErrFactsReadOnly) {
		return nil
	}
	return err
}

// checkKeyPrecision fails the task before it writes a key that the table may have with fewer digits.
func (s *sink) checkKeyPrecision(ctx context.Context, st *statement) error {
	for i := range st.row.fields {
		f := &st.row.fields[i]
		if f.digits == neverFine {
			continue
		}
		column, _ := s.db.column(st.table, f.name)
		if s.mapper.precision == "connect" && f.digits == fineKey {
			if err := s.noteCutKey(ctx, st, column); err != nil {
				return err
			}
		}
		if s.mapper.precision != "auto" || s.onlyInserts() {
			continue
		}
		if coarse, err := s.isCoarse(ctx, st.table, column, f); err != nil {
			return err
		} else if coarse && f.digits == fineKey {
			return errorf(fatal, "the column %s: the key has digits that Kafka Connect and Millrace 0.9.0 drop, and the sink has found none "+
				"in the table, so it could miss the key's row. If one of those has written the table, set key.precision.mode=connect; but if "+
				"TimestampConverter parses the key from a string, the table has wrong times, so rebuild it, or set time.precision.mode=connect "+
				"on that transform instead. Otherwise set key.precision.mode=exact (record: %s, table: %s, key: %s)",
				s.db.quote(column), st.row.mark, st.row.table, s.keyOf(st.row))
		}
	}
	return s.checkConvertedKey(ctx, st)
}

// noteCutKey takes a key that has lost digits through key.precision.mode=connect. From then on its column is not exact.
func (s *sink) noteCutKey(ctx context.Context, st *statement, column string) error {
	// Verdict: setting key.precision.mode: The default writes all digits of a key, or fails the task.
	s.reportLoss(st.row, column, "keys lose digits, so different keys can share a row; use a new table without key.precision.mode=connect")
	if key := [2]string{st.table.name, column}; !s.keys.coarse[key] {
		if err := s.keys.exact.Forget(ctx, st.table.name+" "+column); err != nil && !errors.Is(err, connect.ErrFactsReadOnly) {
			return err
		}
		s.keys.coarse[key] = true
	}
	return nil
}

// isCoarse reports whether a column may have keys without the digits that Kafka Connect drops. It samples the table once, and looks further
// only for a key that has such digits.
func (s *sink) isCoarse(ctx context.Context, t *target, column string, f *field) (bool, error) {
	key, subject, isNumber := [2]string{t.name, column}, t.name+" "+column, f.value.Type() == connect.TypeFloat64
	coarse, known := s.keys.coarse[key]
	if known && (!coarse || f.digits != fineKey) {
		return coarse, nil
	}
	var err error
	if !known {
		coarse, err = s.hasOnlyCoarseKeys(ctx, t, column, isNumber)
	}
	if err == nil && coarse && f.digits == fineKey { // after the sample, because another task records the fact before it writes a row
		var exact bool
		exact, _, err = s.keys.exact.Load(ctx, subject)
		coarse = !exact
	}
	if err == nil && coarse && f.digits == fineKey { // this can read the whole table, so it is the last resort
		coarse, err = s.lacksFineKeys(ctx, t, column, isNumber)
	}
	if err == nil && !coarse {
		err = recordOnce(ctx, s.keys.exact, subject)
	}
	if err == nil {
		s.keys.coarse[key] = coarse
	}
	return coarse, err
}

// checkConvertedKey fails the task at a key that a transform has made otherwise than Kafka Connect would, unless the sink has found the
// table empty.
func (s *sink) checkConvertedKey(ctx context.Context, st *statement) (err error) {
	if !s.worker.ConvertsKeys || s.onlyInserts() {
		return nil
	}
	t := st.table
	fresh, checked := s.keys.fresh[t.name]
	if !checked {
		rows, err := s.db.selectAll(ctx, []*statement{{table: t, head: "SELECT 1 FROM " + t.name + " LIMIT 1"}})
		if err != nil && classify(err) == transient {
			return err
		}
		if fresh = err == nil && len(rows) == 0; fresh { // the user may lack the privilege to read
			if err := recordOnce(ctx, s.keys.converted, t.name); err != nil {
				return err
			}
		}
		s.keys.fresh[t.name] = fresh
	}
	if fresh || st.row.changedKey == "" {
		return nil
	}
	if s.keys.fresh[t.name], _, err = s.keys.converted.Load(ctx, t.name); err != nil || s.keys.fresh[t.name] {
		return err
	}
	return errorf(fatal, "the record %s has %s (table: %s)", st.row.mark, st.row.changedKey, st.row.table)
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
