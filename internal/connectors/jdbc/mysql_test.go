package jdbc

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

func TestNumbersThatMySQLRoundsInJSON(t *testing.T) {
	for document, want := range map[string]bool{
		`{"a": [1, 12345678901234567890123]}`: true, `0.12345678901234567891`: true, `[-9223372036854775809]`: true,
		`[18446744073709551615, -9223372036854775808]`: false, `{"a": "12345678901234567890123"}`: false,
		`[0.30000000000000004, 1.50000000000000000000, 1000000000000000000000000, -1.7976931348623157E308]`: false,
	} {
		if got := roundsInJSON(document); got != want {
			t.Errorf("%s: %t", document, got)
		}
	}
}

// Whatever the text and the column, the SQL is one literal.
func FuzzMySQLLiterals(f *testing.F) {
	for _, seed := range []string{`\'`, "1\n", "1e5", "\xc3'", "2024-01-01T00:00:00+01:00", "'; DROP TABLE t", ""} {
		f.Add(seed)
	}
	literal := regexp.MustCompile(`^('([^'\\]|'')*'|_utf8mb4 X'[0-9a-f]*'|-?\d[\d.eE]*([+-]\d+)?)$`)
	s := mysqlSink(f)
	f.Fuzz(func(t *testing.T, text string) {
		for _, c := range []columnType{{declared: "text"}, {declared: "int", rounds: true}, {declared: "timestamp", time: true}} {
			st := &statement{table: &target{columns: map[string]columnType{"v": c}}}
			if term, err := s.term(st, field{value: connect.StringValue(text)}, "v"); err == nil && !literal.MatchString(term) {
				t.Errorf("%q for a %s is %s", text, c.declared, term)
			}
		}
	})
}

func mysqlSink(t testing.TB) *mysqlWriter {
	s, err := newSink(connect.Config{}.With("connection.url", "jdbc:mysql://db/shop", "insert.mode", "upsert",
		"pk.mode", "record_value", "pk.fields", "id"), nil)
	if err != nil {
		t.Fatal(err)
	}
	w := s.db.(*mysqlWriter)
	w.local = time.UTC
	return w
}

func BenchmarkMySQLUpsert(b *testing.B) {
	s := mysqlSink(b)
	t := &target{name: "t", columns: map[string]columnType{"id": {declared: "int", rounds: true}, "a": {}, "b": {}, "c": {}}}
	record := connect.SinkRecord{Record: connect.Record{Value: connect.Free(map[string]any{"id": 4711, "a": "one", "b": "two", "c": "three"})}}
	for b.Loop() {
		r, _ := s.mapper.row(&record)
		if _, err := s.statement(t, &r, s.mode); err != nil {
			b.Fatal(err)
		}
	}
}

func TestMySQLErrorClasses(t *testing.T) {
	for number, want := range map[uint16]errorClass{1366: badRecord, 1205: transient, 1290: transient, 1142: fatal} {
		err := fmt.Errorf("wrapped: %w", &mywire.Error{Number: number, Message: "secret"})
		if hidden := withoutValues(err); classify(err) != want || classify(hidden) != want || strings.Contains(hidden.Error(), "secret") {
			t.Errorf("%d has class %d, and without values %d (%v); want %d", number, classify(err), classify(hidden), hidden, want)
		}
	}
}
