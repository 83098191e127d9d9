package query_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

func TestARowWithoutItsTypesIsNotReadAsPlainJSON(t *testing.T) {
	m := start(t)
	const row = `{"qty":7,"price":7.5,"tags":["a","b"],"opens":"10:30:00Z","paid":true}`
	m.write("events", "1="+change("c", row))
	m.write("plain", "1="+row)
	m.write("flat")
	m.produce(&kgo.Record{Topic: "flat", Key: []byte("1"), Value: []byte(row), Headers: []kgo.RecordHeader{{Key: plan.CDCHeader}}})
	const unwrapped = "(select after.qty, after.price, after.tags, after.opens, after.paid from events) e"
	for _, c := range []struct{ item, plain, remedy string }{
		{"qty / 2", "3.5", "A::bigint / B::bigint"},
		{"sum(qty + 2) / 2", "4.5", "A::bigint / B::bigint"},
		{"tags[1]", "b", "COLUMN->0"},
		{"tags::text", `["a","b"]`, "COLUMN::string"},
		{"length(tags)", "9", "COLUMN::string"},
		{"tags || '!'", `["a","b"]!`, "COLUMN::string"},
		{"concat(paid)", "true", "COLUMN::string"},
		{"opens > '9:00'", "false", "COLUMN::time"},
		{"qty::bigint / 2, qty / 2.0, qty / 7, price / 2, avg(qty) over () / 2, coalesce(qty, 0.0) / 2", "3 3.5 1 3.75 3.5 3.5", ""},
		{"tags->0, tags::string, paid::text, opens::time > '9:00', opens < '11:00'", `a ["a","b"] true true true`, ""},
	} {
		for _, from := range []string{"plain", "captured(events)", unwrapped, "table(flat)"} {
			statement, stops := "select "+c.item+" from "+from, from != "plain" && c.remedy != ""
			m.Strict = true
			if got := m.outcome(statement); stops && !strings.Contains(got, c.remedy) || !stops && got != "[["+c.plain+"]]" {
				t.Errorf("%s: got %s", statement, got)
			}
			m.Strict = false
			if a, err := m.try(t.Context(), statement); err != nil || stops && !strings.Contains(fmt.Sprint(a.Notes), c.remedy) {
				t.Errorf("%s, not strict: got %+v, %v", statement, a, err)
			}
		}
	}
}

func TestTheMeaningOfAViewDoesNotDependOnWhichRecordsAreTheNewest(t *testing.T) {
	m := start(t)
	seven := typedRecord("1", `"type":"int32"`, "7")
	nested := func(field string) string {
		return typedRecord("1", `"type":"struct","fields":[{"field":"`+field+`","type":"int32"}]`, `{"`+field+`":7}`)
	}
	m.write("stray", seven, `{"test":true}`)
	m.buried("renamed", strings.ReplaceAll(seven, `"v"`, `"old"`), seven)
	m.buried("nested", nested("old"), nested("n"))
	m.buried("dropped", seven, `{"v":2}`)
	m.Strict = true
	for statement, want := range map[string]string{
		"select max(v / 2) from stray":                     "[[3]]",
		"select max(coalesce(v, old) / 2) from renamed":    "A::bigint / B::bigint",
		"select max(coalesce(v.n, v.old) / 2) from nested": "A::bigint / B::bigint",
		"select max(v / 2) from dropped":                   "A::bigint / B::bigint",
	} {
		if got := m.outcome(statement); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
}
