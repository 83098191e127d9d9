package incremental_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// classify plans a statement without any schema. Its output is "append", or the columns of a key.
func classify(t *testing.T, statement, output string) (incremental.Class, error) {
	t.Helper()
	s, err := syntax.Parse(strings.ReplaceAll(statement, "LATE", "with (lateness = '1 hour')"))
	if err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
	p, err := plan.ResolveStrict(s, nil, epoch)
	if err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
	if output == "append" {
		return incremental.Classify(p, incremental.Output{Append: true})
	}
	return incremental.Classify(p, incremental.Output{Key: strings.Fields(output)})
}

const (
	byMinute = "select date_trunc('minute', rowtime) as m, k, count(*) as n from s LATE group by 1, 2"
	sessions = "select k, began, count(*) as n from (select k, v, session_start(interval '1 minute') over (partition by k order by rowtime) as began " +
		"from s LATE) c group by 1, 2"
)

func TestClassify(t *testing.T) {
	for _, c := range []struct{ statement, output, want string }{
		{"select k, v from s where v > 1", "append", "stored appends"},
		{"select k, v from s union all select k, v from r", "append", "stored appends"},
		{"select k, v from s", "k", "resident appends: go straight into its result"},
		{"select distinct on (k) k, v from s", "k", "stored appends: the distinct keys"},
		{"select distinct on (k) k, v from s", "v", "resident appends: the view's key is unique"},
		{"select k, count(*) from s group by k order by 2 desc limit 10", "k", "stored: the number of groups; the rows that a limit chooses from"},
		{"select k, v from s order by v limit 10", "k", "stored: the rows under a limit; the keys of the result"},
		{"select k, v from (select k, v, rank() over (partition by k order by v) as n from s) a where 3 > n", "", "stored: the partitions of a top-N"},
		{"select k, v from (select k, v, rank() over (partition by k order by v) as n from s) a where n > 3", "", "resident: a window function keeps"},
		{"select k, n from (select k, lead(v) over w as x, row_number() over w as n from s window w as (order by v)) a where n = 1", "", "resident"},
		{"select k, count(*) from table(t) group by k", "k", "resident: it reads no stream"},
		{"select s.k, t.v from s join table(t) on s.k = t.k", "", "resident: a plain join with a table"},
		{"select s.k, r.v from s join r on s.k = r.k", "", "resident appends: a join keeps"},
		{"select a.k, t.v from (select k, count(*) from s group by k) a join table(t) on a.k = t.k", "", "stored compares"},
		{"select count(*) from s where rowtime > now() - interval '1 hour'", "", "resident: a bound on now()"},
		{"select d from (select date(rowtime) as d from s group by 1) a where d >= current_date - 7", "d", "stored compares"},
		{byMinute, "m k", "stored window=0: the number of groups in the open windows"},
		{"select date(rowtime), date_trunc('hour', rowtime) from s LATE group by 1, 2", "", "stored window=1"},
		{"select date(rowtime at time zone 'Europe/Berlin'), count(*) from s LATE group by 1", "", "stored window=0"},
		{"select sum(v), date(created) from s group by 2", "", "stored window=1"},
		{"select m, max(n) from (" + byMinute + ") a group by m", "m", "stored window=0"},
		{sessions, "k began", "stored: the number of sessions in the open windows"},

		{"select s.k from s where s.v in (select r.v from r)", "", "rerun: a subquery"},
		{"select s.k from s full join r on s.k = r.k", "", "rerun: a right or a full join"},
		{"select s.k from s join r on s.k < r.k", "", "rerun: without an equality"},
		{"select now() - rowtime from s", "", "rerun: now()"},
		{"select k from s where rowtime > now() or k = 1", "", "rerun: now()"},
		{"select k from s where extract(hour from rowtime) = extract(hour from now())", "", "rerun: now()"},
		{"select k from s limit 3", "", "rerun: without order by"},
		{"select row_number() over () from table(t)", "", "rerun: without order by"},
		{"select array_agg(v) from s", "", "rerun: without order by"},
		{"select sum(v::real) from s", "", "rerun: double precision"},

		{"select k, count(*) from s group by k", "append", "refused: can change or disappear"},
		{"select s.k from s join r on s.k = r.k", "append", "refused: a join keeps the rows of a stream"},
		{"select s.k from s where s.v in (select r.v from r)", "append", "refused: must be run again"},
		{"select k from s LATE limit 3", "", "refused: must be run again"},
		{"select k, count(*) from s LATE group by k", "", "refused: no key of a group"},
		{"select date(created), count(*) from s LATE group by 1", "", "refused: no key of a group"},
		{"select extract(hour from rowtime), count(*) from s LATE group by 1", "", "refused: no key of a group"},
		{byMinute + " order by 3 desc limit 10", "", "refused: a limit needs the rows of all windows"},
		{byMinute, "k", "refused: the view's key is unique needs the rows of all windows"},
		{"select date(m), sum(n) from (" + byMinute + ") a group by 1", "", "refused: a group over rows that change needs"},
		{"select a.m, t.v from (" + byMinute + ") a join table(t) on a.k = t.k", "", "refused: a plain join with a table"},
		{"select k, count(*) from (" + sessions + ") a group by k", "", "refused: needs the rows of all windows"},
		{strings.Replace(sessions, "count(*)", "max(began)", 1), "", "refused: a window function keeps"},
		{strings.Replace(sessions, "c group", "c where v > 0 group", 1), "", "refused: a window function keeps"},
		{"select k from s", "x", "refused: no column x"},
	} {
		class, err := classify(t, c.statement, c.output)
		got, details := class.Kind.String(), class.Reason+" "+strings.Join(class.Growth, "; ")
		if class.Appends {
			got += " appends"
		}
		if class.Compares {
			got += " compares"
		}
		if class.Window >= 0 {
			got += fmt.Sprint(" window=", class.Window)
		}
		if err != nil {
			got, details = "refused", err.Error()
		}
		if want, phrase, _ := strings.Cut(c.want, ": "); got != want || !strings.Contains(details, phrase) {
			t.Errorf("%s\nis %s: %s\nwant %s", c.statement, got, details, c.want)
		}
	}
}

func TestWhatCanBeSharded(t *testing.T) {
	const byKey = "select key, count(*) as n from s group by key"
	for statement, want := range map[string]string{
		byKey: "",
		"select distinct on (key, v) key, v from s":                           "",
		"select a.n from (" + byKey + ") a left join table(t) on t.v = a.n":   "",
		"select k, count(*) from s group by k":                                "a group does not have",
		"select lower(key), count(*) from s group by 1":                       "a group does not have",
		"select key, count(*) from s group by rollup (key)":                   "a group does not have",
		byKey + " order by 2 limit 3":                                         "a limit does not have",
		byKey + " union all select key, count(*) from r group by key":         "several streams",
		byKey + " union all select key, v from table(t)":                      "repeat the rows",
		"select a.n from table(t) left join (" + byKey + ") a on t.v = a.n":   "repeat the rows",
		"select a.n from (" + byKey + ") a join (" + byKey + ") b on a.n=b.n": "a join does not have",
	} {
		class, err := classify(t, statement, "")
		if err != nil || (class.Unsharded == "") != (want == "") || !strings.Contains(class.Unsharded, want) || !class.ByKey {
			t.Errorf("%s: %q, %v; want %q", statement, class.Unsharded, err, want)
		}
	}
	if class, _ := classify(t, "select v from s", "append"); class.Unsharded != "" || class.ByKey {
		t.Errorf("a plan without state: %+v", class)
	}
}

func TestOperatorsChangeOnlyWithTheMeaningOfTheState(t *testing.T) {
	const base = "select k, sum(v::int) as total from s where v > 0 group by k"
	operators := func(statement string) []string {
		class, err := classify(t, statement, "")
		if err != nil || len(class.Operators) == 0 {
			t.Fatalf("%s: %+v, %v", statement, class, err)
		}
		return class.Operators
	}
	for statement, isSame := range map[string]bool{
		"SELECT x.K, sum(x.v::int) * 2 FROM stream(s) x WHERE (x.v > 0) GROUP BY 1": true,
		base + " having sum(v::int) > 5 order by 2 limit 3":                         true,
		strings.Replace(base, "v > 0", "v > 1", 1):                                  false,
		strings.Replace(base, "sum", "max", 1):                                      false,
		strings.Replace(base, "sum(", "sum(distinct ", 1):                           false,
		strings.Replace(base, "from s", "from r", 1):                                false,
		strings.Replace(base, "from s", "from s with (key_format = 'int64')", 1):    false,
		strings.Replace(base, "by k", "by rollup (k)", 1):                           false,
		base + ", g": false,
	} {
		if slices.Equal(operators(statement), operators(base)) != isSame {
			t.Errorf("%s has the operators %q, and %s has %q", statement, operators(statement), base, operators(base))
		}
	}
	if a, b := operators("select distinct on (k) k, v from s"), operators("select distinct on (k) g, k from s"); !slices.Equal(a, b) {
		t.Errorf("the remembered keys do not depend on the other columns: %q, %q", a, b)
	}
}
