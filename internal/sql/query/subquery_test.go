package query_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/query"
)

func TestSubqueriesAndTheFormsOfRecords(t *testing.T) {
	m := start(t)
	m.write("t", `7={"n":7,"s":"7","at":"2026-01-01T01:00:00+01:00"}`, `08={"n":9,"s":"x","at":"2026-01-02T00:00:00Z"}`)
	m.write("u", `{"m":8,"day":"2026-01-01"}`)
	m.answers(
		noted{"select n from t where key in (select m from u)", "[[9]]", ""},
		noted{"select n from t where key in (select '8')", "[]", ""}, // as texts they differ
		noted{"select n from t where at in (select day from u)", "[[7]]", "count as one value"},
		noted{"select n from t where exists (select 1 from u where u.m = t.key)", "[[9]]", ""},
		noted{"select n from t where exists (select 1 from u where m < n)", "[[9]]", "n in the subquery is the column of the outer select"},
		noted{"select count(*) from t where n not in (select typo from u)", "[[0]]", `has a field "typo"`},
		noted{"select (select max(ts) from u) is null from (select 1 ts)", "[[false]]", "ts stands for rowtime"},
		noted{"select (array_agg(n order by n desc))[1] from t", "[[9]]", ""},
	)
	m.is("select n from t where exists (select 1 from u a join u b on a.m = b.m where t.n < 8)", "[[7]]", "")
	m.refuses("select 1 from t where s in (select m from u)", `column 23: text cannot be compared with numeric`)
	m.refuses("select 1 from t where exists (select 1 from u where u.m = t.s and t.n = 9)", "cannot be compared")
	m.refuses("select 1 from t where n > all (select coalesce(nullif(s, 'x'), n) from t)", "cannot be compared")
	m.refuses("select rank() over (order by coalesce(nullif(s, 'x'), n)) from t", "cannot be compared")
	m.refuses("select (select 1 / (m - 8) from u where m < t.n) from t", "offset 1 of partition 0 of t: 1 / (m - 8): division by zero")

	m.Follow = true
	for _, statement := range []string{"select (select 1) from t", "select count(*) over () from t", "select n from t union all select 1",
		"select 1 from t, u"} {
		m.refuses(statement, "can follow")
	}
}

func TestWhatSubqueriesAndWindowsCost(t *testing.T) {
	testrun.NeedsWhole(t)
	m := start(t)
	const count = 10_000
	m.numbers("t", count)
	timed := func(statement, rows string) (*query.Result, time.Duration) {
		began := testrun.CPU()
		return m.is(statement, rows, ""), testrun.CPU() - began
	}
	_, join := timed("select count(*) from t a join t b using (n)", "[[10000]]")
	maxCPU := 20*join + 200*time.Millisecond // work that is quadratic takes hundreds of joins
	for statement, rows := range map[string]string{
		"select count(*) from t where n > (select avg(n) from t) and n <> (select avg(n) from t)":           "[[5000]]",
		"select count(*) from t a where n > (select avg(n) from t b where b.rowpartition = a.rowpartition)": "[[5000]]",
		"select count(*) from t a where n in (select n + 2 from t b where b.rowpartition = a.rowpartition)": "[[9998]]",
		"select count(*) from t a where not exists (select 1 from t b where b.n = a.n + 1)":                 "[[1]]",
		"select count(*) from t where n >= all (select n from t)":                                           "[[1]]",
		"select max(s) from (select sum(n) over (order by n rows 8999 preceding) s from t)":                 "[[49495500]]",
		"select count(*) from t a, t b where a.n = b.n":                                                     "[[10000]]",
	} {
		if a, took := timed(statement, rows); a.Read > 2*count || took > maxCPU {
			t.Errorf("%s: %s It took %v of CPU, and a join %v.", statement, a.Summary(), took, join)
		}
	}
	if a := m.is("select exists (select * from t)", "[[true]]", ""); a.Read != 1 {
		t.Error(a.Summary())
	}
	if a := m.is("select n from t union all select n from t limit 2", "[[0] [2]]", ""); a.Read != 2 {
		t.Error(a.Summary())
	}

	m.Budget.Memory = 256 << 10
	for statement, rows := range map[string]string{
		"select count(*) from t where n > all (select n - 9999 from t)":                                    "[[9999]]",
		"select count(*) from t a where exists (select 1 from t b where b.rowpartition = a.n)":             "[[2]]",
		"select count(*) from (select avg(n) mean from t), t where n > mean":                               "[[5000]]",
		"select count(*) from (select 1 n) a join (select 1 n) b using (n) join t using (n)":               "[[1]]",
		"select distinct on (rowpartition) n from t order by rowpartition, n desc":                         "[[9998] [9999]]",
		"select count(*) from (select n from t union all select n from t)":                                 "[[20000]]",
		"select sum((select count(*) from t b where b.n < 3 and b.n < a.n group by b.n limit 1)) from t a": "[[9999]]",
	} {
		m.is(statement, rows, "")
	}
	// With a part of the subquery's rows, not in and not exists would give wrong ones.
	const exhausted = "The budget of memory ran out"
	m.is("select n from t where n not in (select n from t)", "[]", exhausted)
	m.is("select n from t a where not exists (select 1 from t b where b.n = a.n)", "[]", exhausted)
	m.is("select a.n from t a left join (select 1 n) b using (n) left join t c using (n) where c.n is null", "[]", exhausted)
	for _, statement := range []string{"select max(r) from (select rank() over (order by n) r from t)", "select n from t union select 1",
		"select distinct on (n) n from t order by n limit 1", "select length(string_agg('', '' order by key)) from t",
		"select count(*) from t group by rollup(n) limit 1", "select length(string_agg(key, '') over ()) from t where n < 300"} {
		m.is(statement, "*", exhausted)
	}
}

func TestTheTextsOfAnOuterRowStayCharged(t *testing.T) {
	m := start(t)
	m.write("t", `{"n":1,"a":"`+strings.Repeat("a", 10_000)+`"}`)
	m.Budget.Memory = 1 << 20
	const column = ", upper(a) = (select t.n::text)"
	m.is("select 1"+strings.Repeat(column, 10)+" from t", "*", "")
	m.is("select 1"+strings.Repeat(strings.Repeat(", upper(a) = ''", 20)+column, 10)+" from t", "[]", "The budget of memory ran out")
}

func TestLongWorkEndsWithTheQuery(t *testing.T) {
	m := start(t)
	m.numbers("t", 5000)
	m.write("list", `{"a":[`+strings.Repeat("1,", 4000)+`1]}`)
	for _, endless := range []string{
		"select count(*) from t a, t b, t c",
		"select (select sum((select count(*) from t c where c.n < a.n + b.n)) from t b) from t a",
		"select (select count(*) from unnest(list.a) w, unnest(list.a) x, unnest(list.a) y, unnest(null) z) from list",
		"select stddev(a.n) over (rows between 9999 preceding and current row) from t a, (select 1 from t limit 10)",
	} {
		m.Budget.Time = 100 * time.Millisecond
		m.is(endless, "*", "The budget of time ran out")
	}
	m.Budget.Time = 0
	const endless = "select (select count(*) from unnest(list.a) x, unnest(list.a) y, unnest(list.a) z) from list"
	a, err := m.interrupted(endless)
	if err != nil || fmt.Sprint(a.Rows, a.Incomplete) != "[] [The query was interrupted.]" {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestExplainNamesWhatIsKept(t *testing.T) {
	m := start(t)
	m.write("t", `{"n":1}`)
	for statement, want := range map[string]string{
		"select (select max(n) from t)":                      "a subquery, which runs once",
		"select (select 1 from t b where b.n = t.n) from t":  "look them up for each outer row",
		"select (select 1 from t b where b.n < t.n) from t":  "go through all of them for each outer row",
		"select (select t.n) from t":                         "runs for each outer row",
		"select 1 from t a, t b, t c where c.n = a.n":        "each row of t.] [Keep the rows of t in memory, and look up those of t with t",
		"select rank() over () from t union all select 1":    "for the window functions.] [Read no topic.] [These are the rows of union",
		"select distinct on (n) n from t order by n limit 1": "distinct rows in memory.] [Sort all rows",
	} {
		if got := fmt.Sprint(m.is("explain "+statement, "*", "").Rows); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", statement, got, want)
		}
	}
}
