package view_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

var formats = []string{view.JSON, view.Avro}

func TestARefreshWritesOnlyTheDifferences(t *testing.T) {
	for _, format := range formats {
		t.Run(format, func(t *testing.T) {
			s := newStage(t, nil)
			spec := s.paid(format)
			s.change("orders", order(1, "paid", "1.5"), order(2, "refunded", "2"), order(3, "paid", "3"))
			s.awaitRows(paidRows, "[[1 1.50] [3 3.00]]")
			s.awaitRefreshes("paid", 2)
			if end := s.end("paid"); end != 4 {
				t.Errorf("the topic has %d records, and not two rows, a third and a tombstone", end)
			}

			spec.Query = "select id, status from captured(orders) where id < 3"
			spec.Columns[1] = view.Column{Name: "status", Type: "text"}
			s.put(spec)
			s.awaitRows("select value from table(paid) order by id", `[[{"id":1,"status":"paid"}] [{"id":2,"status":"refunded"}]]`)

			spec.Query, spec.Columns = "select id from captured(orders) where id < 3", spec.Columns[:1]
			s.put(spec)
			s.awaitRows("select value from table(paid) order by id", `[[{"id":1}] [{"id":2}]]`)
		})
	}
}

// A former task may write at any time, also while the inputs are quiet.
func TestLateWritesAreRepaired(t *testing.T) {
	s := newStage(t, nil)
	s.paid(view.JSON)
	old := s.cluster.Client(kgo.ConsumeTopics("paid")).PollRecords(t.Context(), 2).Records()
	s.change("orders", "1", order(2, "paid", "7"))
	s.awaitRows(paidRows, "[[2 7.00]]")
	s.awaitRefreshes("paid", 3)
	for _, r := range old {
		s.produce(&kgo.Record{Topic: "paid", Key: r.Key, Value: r.Value, Headers: r.Headers})
	}
	s.awaitRows(paidRows, "[[2 7.00]]")
}

// If a value came back from the topic as another one, each refresh would write its row again.
func TestEachTypeIsReadBackAsItWasWritten(t *testing.T) {
	columns := []struct{ typeName, expression, shown string }{
		{"text", `'Grüße "7"'`, `Grüße "7"`}, {"boolean", "true", "true"}, {"integer", "-2147483648", "-2147483648"},
		{"bigint", "9007199254740993.0", "9007199254740993"}, {"numeric(30,3)", "-12345678901234567890.5", "-12345678901234567890.500"},
		{"numeric(5)", "0", "0"}, {"date", "date '1969-12-31'", "1969-12-31"}, {"bytea", `'\x00ff'`, `\x00ff`},
		{"timestamp", "timestamp '2026-01-02 03:04:05.000006'", "2026-01-02T03:04:05.000006Z"},
		{"timestamptz", "'2026-01-02T03:04:05+01:00'", "2026-01-02T02:04:05.000000Z"},
		{"text", "''", ""}, {"text", `'{"a": 1}'`, `{"a": 1}`}, {"text", "'NaN'", "NaN"}, {"text", "interval '90 minutes'", "01:30:00"},
		{"double precision", "0.1::float + 0.2::float", "0.30000000000000004"}, {"double precision", "1e300::float", "1e+300"},
		{"jsonb", `'{"b": [1, 2.50], "a": "<é>"}'::json`, `{"b":[1,2.50],"a":"<é>"}`}, {"bigint", "null", ""},
	}
	const keyColumns = 10
	for _, format := range formats {
		t.Run(format, func(t *testing.T) {
			s := newStage(t, nil)
			s.cluster.CreateTopic("t", 1)
			s.change("t", `1 {}`)
			var items, declared, names, shown []string
			for i, c := range columns {
				name := fmt.Sprint("Col", i)
				items, declared = append(items, fmt.Sprintf("%s as %q", c.expression, name)), append(declared, name+" "+c.typeName)
				names, shown = append(names, name), append(shown, c.shown)
			}
			spec := s.spec("all", "select "+strings.Join(items, ", ")+" from captured(t)", declared...)
			spec.Format, spec.Key = format, names[:keyColumns]
			s.put(spec)
			rows := "select " + strings.Join(names, ", ") + ` from table("all")`
			s.awaitRows(rows, "[["+strings.Join(shown, " ")+"]]")
			if d, err := must(view.Parse(spec.Props())).Compare(t.Context(), s.cfg, nil); err != nil || !d.Equal() || d.Rows != 1 {
				t.Errorf("got %+v, %v", d, err)
			}
			s.change("t", "1")
			s.awaitRows(rows, "[]")
			if got := s.answer(`select count(*), count(distinct key) from "all"`); got != "[[2 1]]" {
				t.Errorf("the row and its tombstone are %s records and keys", got)
			}
		})
	}
}

func TestTheClockAloneRemovesRows(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1)
	s.put(s.spec("recent", "select 1 as id, count(*) as n from stream(t) where rowtime > now() - interval '3 seconds'", "id int", "n int"))
	s.awaitRows("select n from table(recent)", "[[0]]")
	s.await("[[1]]", func() string { // a busy machine may miss a window
		s.change("t", "1")
		return s.answer("select least(max(n), 1) from recent")
	})
	s.awaitRows("select n from table(recent)", "[[0]]")
}

func TestInvalidViewsAreRefused(t *testing.T) {
	s := newStage(t, nil)
	s.put(s.spec("a", "select id from table(b)", "id int"))
	s.put(s.spec("b", "select id from table(v)", "id int"))
	for _, c := range []struct{ setting, value, says string }{
		{"query", "explain select id from table(t)", "must be a select"},
		{"query", "select id from table(v)", "the view's own topic"},
		{"query", "select id from table(a)", "v reads a, which reads b, which reads v"},
		{"query", "select id, n from table(t)", "the declared columns are id, but"},
		{"query", "select id + 1 from table(t)", "give it one with as"},
		{"columns", "id money", "there is no type"},
		{"columns", "id numeric(2,3)", "the scale at most the precision"},
		{"columns", "id double precision", "cannot be part of the key"},
		{"pk.fields", "id,id", "at most once"},
		{"pk.fields", "n", "at most once"},
		{"name", "v:1", "v:1"},
		{"name", "a", "create a view with another name"},
		{"value.converter.schemas.enable", "false", "both JsonConverter with schemas"},
		{"key.converter", "StringConverter", "both JsonConverter with schemas"},
		{"transforms", "t", "takes no transforms"},
		{"errors.tolerance", "all", "cannot have errors.tolerance=all"},
		{"producer.override.bootstrap.servers", "127.0.0.1:1", "need the same cluster"},
	} {
		props := s.spec("v", "select id from table(t)", "id bigint").Props()
		props["transforms.t.type"], props[c.setting] = "org.apache.kafka.connect.transforms.Filter", c.value
		if status, answer := s.try(props); status != 400 || !strings.Contains(answer, c.says) {
			t.Errorf("%s=%s: %d %s", c.setting, c.value, status, answer)
		}
	}
}

func TestProposedTypes(t *testing.T) {
	s := newStage(t, nil)
	for values, want := range map[string]string{
		"null": "", "1; null": "bigint", "1; 2.50": "numeric(38,2)", "1; 99999999999999999999": "numeric(38,0)", "true": "boolean",
		"1.5; 2::float": "double precision", "now()": "timestamptz", "'2026-01-02'": "date", "'2026-01-02'; 'soon'": "text",
		"now() at time zone 'UTC'": "timestamp", "'[1]'::json": "jsonb",
	} {
		var p view.Proposal
		for value := range strings.SplitSeq(values, ";") {
			for _, row := range must(must(query.Prepare(t.Context(), s.cfg, "select "+value)).Collect(t.Context())).Rows {
				p.Observe(row[0])
			}
		}
		p.Observe(plan.Value{})
		if got := p.Type(); got != want {
			t.Errorf("%s: got %q, want %q", values, got, want)
		}
	}
}
