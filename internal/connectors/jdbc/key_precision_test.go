package jdbc

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

// storedKeys is a table whose first rows have whole seconds.
type storedKeys struct {
	postgresWriter
	further [][]string // what a search finds
	empty   bool
	queries int
}

func (db *storedKeys) selectAll(_ context.Context, all []*statement) ([][]string, error) {
	db.queries++
	if db.empty {
		return nil, nil
	}
	if strings.Contains(all[0].sql(), " WHERE ") {
		return db.further, nil
	}
	return [][]string{{"2026-06-15 10:00:00"}}, nil
}

func (db *storedKeys) column(_ *target, field string) (string, bool) { return field, true }

func withKey(digits keyDigits, does action) *statement {
	key := field{name: "id", key: true, digits: digits, value: connect.Int64Value(0)}
	return &statement{table: &target{name: "t"}, row: &row{table: "t", action: does, fields: []field{key}}}
}

func TestATableIsSearchedOnceBeforeAFineKeyFails(t *testing.T) {
	db := &storedKeys{}
	s := &sink{db: db, mode: "upsert", mapper: rowMapper{precision: "auto"}, keys: newKeyRecords("")}
	if err := s.checkKeyPrecision(t.Context(), withKey(coarseKey, store)); err != nil || db.queries != 1 {
		t.Fatalf("a coarse key takes %d queries: %v", db.queries, err)
	}
	err := s.checkKeyPrecision(t.Context(), withKey(fineKey, store))
	if err == nil || !strings.Contains(err.Error(), "key.precision.mode=connect") || !strings.Contains(err.Error(), "time.precision.mode=connect") {
		t.Errorf("a fine key in a table without any: %v", err)
	}
	db.further, db.queries = [][]string{{"2026-06-15 10:00:00.123956"}}, 0
	for range 3 {
		if err := s.checkKeyPrecision(t.Context(), withKey(fineKey, store)); err != nil || db.queries != 1 {
			t.Fatalf("a fine key in a table with one takes %d queries: %v", db.queries, err)
		}
	}
}

// The first task writes a key with whole seconds, and the next one gets a key that Kafka Connect would have written otherwise.
func TestATableThatWasFoundEmptyTakesExactKeysAfterARestart(t *testing.T) {
	converted := withKey(neverFine, store)
	converted.row.changedKey = "a time"
	for name, later := range map[string]*statement{"digits": withKey(fineKey, store), "a transform": converted} {
		for _, empty := range []bool{true, false} {
			ctx, db := connect.WithFactStore(t.Context(), &connecttest.Facts{}), &storedKeys{empty: empty}
			task := func(database string) *sink {
				return &sink{db: db, mode: "upsert", mapper: rowMapper{precision: "auto"}, keys: newKeyRecords(database),
					worker: Worker{ConvertsKeys: true}}
			}
			if err := task("copy").checkKeyPrecision(ctx, withKey(coarseKey, store)); err != nil {
				t.Fatal(err)
			}
			db.empty = false
			if err := task("copy").checkKeyPrecision(ctx, later); (err == nil) != empty {
				t.Errorf("%s, and the table was empty (%t): %v", name, empty, err)
			}
			if task("another").checkKeyPrecision(ctx, later) == nil {
				t.Errorf("%s: the fact holds in another database", name)
			}
		}
	}
}

func TestARefusedDeletionNamesTheSettingOnlyIfItHelps(t *testing.T) {
	for _, c := range []struct {
		digits keyDigits
		scale  int
		want   error
	}{{fineKey, 3, errKeyDigits}, {fineKey, 0, errTooManyDigits}, {neverFine, 3, errTooManyDigits}} {
		s, st := &sink{mode: "upsert", mapper: rowMapper{precision: "auto"}}, withKey(c.digits, remove)
		column := &columnType{time: true, rounds: true, scale: c.scale, primary: true}
		if _, err := s.checkRounding(st, &st.row.fields[0], "id", column, "2026-06-15 10:00:00.123956"); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
