package incremental_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// generator makes records and statements. Each select has the columns k and v (numbers), g (a text) and ts (a time), so any can be the
// input of any other.
type generator struct {
	*rand.Rand
	// isWindowed keeps the time in every key, so that windows can close.
	isWindowed bool
	onlyTables bool
}

func (g generator) pick(all ...string) string { return all[g.IntN(len(all))] }

// row has few different values, so that there are ties and repeats. Its time is a multiple of ten seconds, as all bounds of windows are.
func (g generator) row(at time.Time, text string) string {
	return fmt.Sprintf(`{"k":%s,"g":%s,"v":%s,"ts":%s}`, g.pick("1", "1", "2", "2", "3", "1.0", "4", "null"), text,
		g.pick("0", "1", "2", "2", "2.50", "2.5", "3", "5", "-4", "7", "100000000000000000000.1", "null"),
		map[bool]string{false: `"` + at.Format(time.RFC3339) + `"`, true: "null"}[g.IntN(25) == 0])
}

// fill writes the history. At its end, each row of the tables is deleted.
func (g generator) fill(w *world, records int) {
	for _, topic := range []string{"s", "r", "t", "c"} {
		w.topic(topic, map[bool]int{true: 2, false: 1}[topic == "s"])
	}
	const keys = 12
	var exists [keys]bool
	change := func(at time.Time, id int, op, row string) {
		w.add("c", 0, at, fmt.Sprint("id-", id), fmt.Sprintf(`{"op":%q,"after":%s}`, op, row))
		exists[id] = op != "d"
	}
	for i := range records {
		at := epoch.Add(time.Duration(i/3) * 10 * time.Second)
		happened := at.Add(-time.Duration(g.IntN(3)*g.IntN(3)*g.IntN(6)) * 10 * time.Second)
		text, id := g.pick(`"a"`, `"a"`, `"b"`, `"c"`, "null"), g.IntN(keys)
		switch n := g.IntN(100); {
		case n < 2:
			w.add("s", g.IntN(2), at, "key", g.pick(`{"k":`, `{"k":1,"g":"a","v":"text","ts":"2026-03-01T00:01:00Z"}`))
		case n < 45:
			w.add("s", g.IntN(2), at, "key", g.row(happened, text))
		case n < 62:
			w.add("r", 0, at, "key", g.row(happened, text))
		case n < 66:
			w.add("t", 0, at, fmt.Sprint("id-", id), "")
		case n < 82:
			w.add("t", 0, at, fmt.Sprint("id-", id), g.row(happened, text))
		case n < 86:
			change(at, id, "d", "null")
		case n < 92 && exists[id]:
			change(at, id, "u", g.row(happened, `"`+unavailable.Default+`"`))
		default:
			change(at, id, "c", g.row(happened, text))
		}
	}
	for id := range keys {
		w.add("t", 0, epoch.Add(time.Hour), fmt.Sprint("id-", id), "")
		change(epoch.Add(time.Hour), id, "d", "null")
	}
	for _, topic := range []string{"s", "r", "t", "c"} {
		w.types[topic] = plan.Inferred{".k": "numeric", ".v": "numeric", ".g": "text", `."ts"`: "text of times"}
	}
}

// withLateness stands for the options of a stream until it is known whether the statement can have them.
const withLateness = "/*options*/"

func (g generator) source() string {
	from := g.pick("s "+withLateness, "s "+withLateness, "r "+withLateness, "table(t)", "captured(c)")
	if g.onlyTables {
		from = g.pick("table(t)", "captured(c)")
	} else if g.isWindowed {
		from = g.pick("s ", "s ", "r ") + withLateness
	}
	if strings.HasPrefix(from, "captured") { // its columns have no types, so a union would let a text in v through
		return `select k, g, v::numeric as v, "ts"::timestamptz as ts from ` + from
	}
	return `select k, g, v, "ts"::timestamptz as ts from ` + from
}

func (g generator) aggregate() string {
	return g.pick("count(*)", "count(v)", "sum(v)", "sum(v)", "min(v)", "max(v)", "round(avg(v), 3)", "count(distinct v)", "sum(distinct v)",
		"count(distinct (g, v))", "count(*) filter (where v > 1)", "percentile_disc(0.5) within group (order by v)", "sum(v::float8)::numeric",
		"length(string_agg(g, ',' order by v))", "jsonb_array_length(array_agg(v order by g))", "(variance(v) > 1)::int", "6 / (count(*) - 3)",
		"(array_agg(distinct v order by v))[1]", "mode() within group (order by v)")
}

func (g generator) key() string {
	if g.isWindowed {
		return g.pick("ts", "k, ts", "ts, g")
	}
	return g.pick("k", "g", "k, g", "k, ts")
}

// grouped returns a select that has the columns of a key, and aggregates for the others.
func (g generator) grouped(key, from string) string {
	items := []string{"min(k) as k", "max(g) as g", g.aggregate() + " as v", "max(ts) as ts"}
	for i, name := range []string{"k", "g", "v", "ts"} {
		if strings.Contains(", "+key+",", " "+name+",") {
			items[i] = name
		}
	}
	if key != "" {
		from += " group by " + key
	}
	return "select " + strings.Join(items, ", ") + " from " + from
}

func (g generator) window() string {
	return g.pick("date_bin(interval '30 seconds', ts)", "date_trunc('minute', ts)", "date_bin(interval '20 seconds', ts) + interval '20 seconds'", "ts")
}

func (g generator) order() string {
	return g.pick("v", "v desc", "g, v desc", "ts desc", "v nulls first, k desc")
}

func (g generator) statement(depth int) string {
	if depth == 0 {
		return g.source()
	}
	from, other := "("+g.statement(depth-1)+") a", func() string { return "(" + g.statement(g.IntN(depth)) + ")" }
	n := g.IntN(24)
	if g.isWindowed && depth == 1 {
		n = g.IntN(6)
	} else if g.isWindowed {
		n = 4 + g.IntN(12)
	}
	switch n {
	case 0, 1:
		return g.grouped(g.key(), fmt.Sprintf("(select k, g, v, %s as ts from %s) w", g.window(), from))
	case 2:
		return g.grouped(g.key(), "(select k, g, v, w as ts from "+from+", generate_series(date_bin(interval '20 seconds', ts) - interval '40 seconds', "+
			"date_bin(interval '20 seconds', ts), interval '20 seconds') as w) h")
	case 3:
		return fmt.Sprintf("select k, max(g) as g, %s as v, began as ts from (select k, g, v, session_start(interval '%s seconds') "+
			"over (partition by k order by ts) as began from %s) c group by k, began", g.aggregate(), g.pick("10", "20"), from)
	case 4:
		return fmt.Sprintf("select distinct on (%[1]s) k, g, v, ts from %s order by %[1]s, %[3]s", g.key(), from, g.order())
	case 5:
		return g.pick("select distinct k, g, v, ts from ", "select distinct on (k, ts) k, 'a' as g, 1 as v, ts from ") + from
	case 6, 7:
		return fmt.Sprintf("select k, g, %s, ts from (select k, g, v, ts, %s() over (partition by %s order by %s) as n from %s) b where n %s",
			g.pick("v", "n as v"), g.pick("row_number", "rank"), g.pick(g.key(), g.key(), g.window()), g.order(), from,
			g.pick("= 1", "<= 2", "< 4", "between 2 and 3"))
	case 8, 9:
		return g.grouped(g.key(), from) + g.pick("", "", " having count(*) > 1")
	case 10, 11:
		on := "a.k = b.k"
		if g.isWindowed {
			on = g.pick("a.ts = b.ts", "b.ts = a.ts and a.k = b.k")
		}
		return fmt.Sprintf("select a.k, b.g, %s as v, a.ts from %s %s %s b on %s%s", g.pick("a.v + b.v", "b.v"), from, g.pick("join", "left join"), other(),
			on, g.pick("", "", " and a.v >= b.v", " and a.g = b.g"))
	case 12:
		return "select k, g, v, ts from " + from + g.pick(" union all ", " union all ", " union ", " except ", " intersect ") + other()
	case 13:
		call := g.pick("sum(v)", "lag(v)", "dense_rank()", "count(*)", "first_value(v)")
		return fmt.Sprintf("select k, g, %s over (partition by %s order by %s) as v, ts from %s", call, g.key(), g.order(), from)
	case 14:
		return "select k, g, v, ts from " + from + " where " + g.pick("v > 0", "g <> 'c' or k = 1", "k is not null")
	case 15:
		return "select k, g, " + g.pick("round(1.5 / (v - 7), 2)", "case when v = 3 then 'NaN'::numeric else v end", "v * 2") + " as v, ts from " + from
	case 16:
		return "select k, g, v * n as v, ts from " + from + ", generate_series(1, 2) as n where " + g.pick("true", "1.5 / (n * v - 10) < 5")
	case 17, 18:
		return fmt.Sprintf("select k, g, v, ts from %s order by %s %s", from, g.order(), g.pick("limit 1", "limit 3", "limit 4 offset 2", "offset 3"))
	case 19, 20:
		return "select k, g, v, ts from " + from + " where " + g.pick("ts > now() - interval '1 minute'", "now() - interval '30 seconds' >= ts",
			"ts between now() - interval '2 minutes' and now()", "date_trunc('minute', ts) = date_trunc('minute', now())", "ts < now()")
	case 21:
		return "select k, g, " + g.aggregate() + " as v, max(ts) as ts from " + from + " group by rollup (k, g)"
	}
	return g.grouped(g.pick("", g.key()), from)
}

// TestEveryStepEqualsTheRerun also restarts the views that can be stored, and gives a lateness to those that can have one. A record is
// only skipped if the view has refused it, and only late if it is before the watermark.
func TestEveryStepEqualsTheRerun(t *testing.T) {
	seed := testrun.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	incremental.OverflowEarly(t)
	worlds := 1
	if testrun.Long() {
		worlds = 20
	}
	seen := make(map[string]int)
	for i := range worlds {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			w := newWorld(t)
			generator{Rand: random}.fill(w, 120)
			for n := range 100 {
				g := generator{Rand: random, isWindowed: n%5 < 2, onlyTables: n%5 == 2}
				checkStatement(w, g, g.statement(1+random.IntN(3)), seen)
			}
		})
	}
	t.Log(seen)
	for _, what := range []string{"resident", "stored", "restarted", "closed", "late", "bad", "blocked", "emptied"} {
		if seen[what] == 0 && (seed == 1 || testrun.Long()) { // the one history of another seed may lack a case
			t.Errorf("no view was %s", what)
		}
	}
}

func checkStatement(w *world, g generator, statement string, seen map[string]int) {
	var out incremental.Output
	if g.IntN(4) == 0 {
		out.Key = []string{"k", "g", "ts"}
	}
	late := strings.ReplaceAll(statement, withLateness, "with (event_time = 'ts', lateness = '"+g.pick("0", "10", "30")+" seconds')")
	if _, err := incremental.Classify(w.prepare(late).Plan(), out); err == nil {
		statement = late
	}
	v := w.follow(statement, out)
	seen[v.Class().Kind.String()]++
	if v.step(); g.onlyTables {
		defer expectEmptied(v, v.OperatorMemory(), seen)
	}
	for v.next < len(w.history) {
		until, watermark, skipped := min(len(w.history), v.next+1+g.IntN(12)*g.IntN(8)), v.Watermark(), len(v.skipped)
		v.push(until)
		for _, bad := range v.skipped[skipped:] {
			if seen[map[bool]string{true: "late", false: "bad"}[bad.Late]]++; bad.Late && !eventTime(w, bad).Before(watermark) {
				v.fatalf("%v, but the watermark is %v", bad, watermark)
			}
		}
		v.now = v.now.Add(time.Duration(g.IntN(4)*g.IntN(5)) * 10 * time.Second)
		if !strings.Contains(statement, "now()") {
			v.now = time.UnixMilli(w.history[until-1].Timestamp)
		}
		if !v.stepAndCompare() {
			seen["blocked"]++
		} else if v.options.Stored && g.IntN(3) == 0 {
			v.restart()
			seen["restarted"]++
		}
	}
	if v.HasClosed() {
		seen["closed"]++
	}
}

func eventTime(w *world, bad *incremental.BadRecord) (at time.Time) {
	for _, e := range w.history {
		if e.topic == bad.Topic && e.Partition == bad.Partition && e.Offset == bad.Offset {
			_, text, _ := strings.Cut(string(e.Value), `"ts":"`)
			at, _ = time.Parse(time.RFC3339, strings.TrimSuffix(text, `"}`))
		}
	}
	return at
}

// expectEmptied is for a view whose tables have lost all rows. Their deleted keys may remain.
func expectEmptied(v *view, atStart int64, seen map[string]int) {
	if v.Failed() || v.step() != nil {
		return
	}
	if left := v.OperatorMemory(); left > atStart {
		v.fatalf("%d bytes are left, and there were %d at the start", left, atStart)
	}
	seen["emptied"]++
}
