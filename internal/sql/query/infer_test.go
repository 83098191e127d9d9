package query_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// buried writes a topic whose first record lies before the sample.
func (m mill) buried(topic, first, later string) {
	m.write(topic, first)
	records := make([]*kgo.Record, 110)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: []byte(strings.TrimPrefix(later, "1="))}
	}
	m.produce(records...)
}

func TestPlainJSONGetsItsTypesFromASample(t *testing.T) {
	m := start(t)
	m.write("t",
		`{"n":1e-1,"ok":true,"s":"2026-01-05","mixed":7,"o":{"x":1},"l":["a"],"none":null,"day":"2026-01-31","at":"2026-01-05T08:00:00Z","took":"90 minutes"}`,
		`{"n":0.2,"ok":false,"s":"2026-01-05 00:00","mixed":"7","o":{"x":2},"l":[],"day":"2026-01-05","at":"2026-01-05T08:00:00.5Z","took":"1 day"}`,
		`{"n":3,"s":"a ","mixed":{"a":null},"day":"2026-01-05","at":"2026-01-05T09:00:00+01:00"}`)
	q, err := query.Prepare(t.Context(), m.Config, "select n, ok, s, mixed, o.x, l[0], at, day + 1, day - day, at - at, none from t")
	if err != nil {
		t.Fatal(err)
	}
	var types []string
	for _, typ := range q.Types() {
		types = append(types, typ.ID.String())
	}
	if got := strings.Join(types, ", "); got != "numeric, boolean, text, jsonb, numeric, text, text, date, integer, interval, a value without a schema" {
		t.Error(got)
	}
	for _, m.Strict = range []bool{false, true} {
		for statement, want := range map[string]string{
			"select sum(n) = 3.3, max(n) / 2 from t":                                                 "[[true 1.5]]",
			"select count(distinct s), count(*) filter (where s = '2026-01-05') from t":              "[[3 1]]",
			"select count(*) from t where s = 'a'":                                                   "[[0]]",
			"select count(*) from t where s = '2026-01-05 01:00+01'":                                 "[[2]]",
			"select max(at), count(distinct at), count(distinct at::timestamptz) from t":             "[[2026-01-05T08:00:00.5Z 3 2]]",
			"select count(*) from t where at = '2026-01-05 08:00'":                                   "[[2]]",
			"select max(day + 30), max(day - date '2026-01-01'), sum(took) from t":                   "[[2026-03-02 30 1 day 01:30:00]]",
			"select mixed::text, mixed->'a' is null from t order by mixed":                           `[[7 true] [7 true] [{"a":null} false]]`,
			"select count(*) from (select at from t union select date_trunc('second', at) from t) u": "[[2]]",
			"select x from (select n as x from t) p where x in (select n + 2.8 from t)":              "[[3]]",
			"select count(*) from t where mixed = '7'":                                               "[[2]]",
			"select s + 1 from t":                  "column 8: there is no operator text + integer",
			"select 1 from t where o.x = 'one'":    `column 29: the string "one" is not a number`,
			"select sum(e) from t, unnest(l) as e": "sum does not take text",
		} {
			if statement == "select count(*) from t where mixed = '7'" && m.Strict { // the object is no string
				want = "an array or an object is compared with a string"
			}
			if got := m.outcome(statement); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", statement, got, want)
			}
		}
	}
}

func TestARecordThatContradictsTheSampleNamesTheCastThatHelps(t *testing.T) {
	m := start(t)
	m.buried("t", `{"n":"5","s":5,"o":{"x":"5"},"day":"2026-01-05T23:00:00Z"}`, `{"n":1,"s":"a","o":{"x":1},"day":"2026-01-05"}`)
	for statement, want := range map[string]string{
		"select sum(n) from t":                                                    `offset 0 of partition 0 of t: n: the string "5" does not fit`,
		"select max(o.x) from t":                                                  "COLUMN::numeric",
		"select count(*) from t where s > 'b'":                                    "the number 5 does not fit the type text",
		"select max(day + 1) from t":                                              "COLUMN::date",
		"select sum(n::numeric), sum(o.x::int) from t":                            "[[115 115]]",
		"select sum(n::numeric) from (select n from t) s":                         "[[115]]",
		"select min(s::text), count(n), min(upper(s)), max(day::date + 1) from t": "[[5 111 5 2026-01-06]]",
		"select n, s, jsonb_typeof(n) from t limit 1":                             "[[5 5 string]]",
	} {
		if got := m.outcome(statement); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
	m.answers(noted{"select count(distinct n) from t", "[[2]]", "count as different values"})
	m.buried("epoch", `{"at":1767225600000}`, `{"at":"2026-01-05T08:00:00Z"}`)
	m.refuses("select count(*) from epoch where at > '2025-12-01'", "as in COLUMN::timestamptz")
	m.is("select count(*) from epoch where at::timestamptz > '2025-12-01'", "[[111]]", "")
	m.ByValue = true
	if got := m.outcome("select count(distinct n) from t"); got != "[[2]]" {
		t.Error(got)
	}
}

func TestEmptyStringsGiveAFieldNoType(t *testing.T) {
	m := start(t)
	m.Inferred = make(map[string]plan.Inferred)
	m.write("t", `{"ended":""}`)
	const statement = "select max(ended) from t where ended <> ''"
	m.outcome(statement)
	m.produce(&kgo.Record{Topic: "t", Value: []byte(`{"ended":"2026-01-05T08:00:00Z"}`)},
		&kgo.Record{Topic: "t", Value: []byte(`{"ended":"2026-01-05T08:30:00+01:00"}`)})
	m.is(statement, "[[2026-01-05T08:00:00Z]]", "")
}

func TestAFilterFindsARecordThatContradictsTheSample(t *testing.T) {
	m := start(t)
	m.buried("t", `{"code":5}`, `{"code":"a"}`)
	for _, condition := range []string{"code = 5", "code = '5'"} {
		f, err := query.NewTableFilter(t.Context(), m.Config, syntax.Table{Topic: "t"}, condition)
		if err != nil {
			t.Fatal(err)
		}
		if !f.Match(0, &record.Record{Value: []byte(`{"code":5}`)}) {
			t.Errorf("%s: no match; %v", condition, f.Problems())
		}
	}
}
