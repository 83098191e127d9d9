package syntax

import (
	"strings"
	"testing"
)

func TestStatementsPrintBack(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeffSELECT a -- why\r\n, b x /* so */ FROM t;":                `select a, b as "x" from "t"`,
		"select * from shop.public.my-orders_2 o":                        `select * from "shop.public.my-orders_2" as "o"`,
		"select o.* from 2026.logs o left outer join table(p) on a == b": `select "o".* from "2026.logs" as "o" left join table("p") on (a = b)`,
		"select `a b`, \"c\"\"d\", 'e''f', value.end":                    `select "a b", "c""d", 'e''f', value.end`,
		"select a->b->'c'->>'d', a['e'][0], a -> -1":                     `select ((a.b)->'c' ->> ('d')), ((a)->'e'[0]), (a -> ((- 1)))`,
		"select -a::int * 2 + 1 > 0 and not b or c":                      `select ((((((- cast(a as int)) * 2) + 1) > 0) and (not b)) or c)`,
		"select a not between 1 and 2 and b is not null":                 `select ((not (a between 1 and 2)) and (not (b is null)))`,
		"select interval '2' hours, date, timestamp '2026-01-01'":        `select cast('2 hours' as interval), date, cast('2026-01-01' as timestamp)`,

		"select 1 from a, b join c using (d)":                     `select 1 from "a" cross join "b" inner join "c" using (d)`,
		"select a not in ((select 1)), exists (select 2), exists": `select (not (a = any (select 1))), exists(select 2), exists`,
		"select 1 union select 2 union all select 3 limit 1":      `((select 1) union (select 2)) union all (select 3) limit 1`,
		"select b fetch offset 1 row fetch next row only":         `select b as "fetch" limit 1 offset 1`,
		"select f() over w window w as (rows 2 preceding)":        `select "f"() over (rows between (2) preceding and current row)`,

		"select 1 from stream(a), captured(b) with (history = 'partial')": `select 1 from "a" cross join captured("b") with (history = 'partial')`,

		"select 1 from a with (lateness = '1h', event_time = 'at') for": `select 1 from "a" with (event_time = 'at', lateness = '1h') as "for"`,
		"select 1 from a join table(b) for system_time as of a.t c using (d)": `select 1 from "a" inner join table("b") ` +
			`for system_time as of (a.t) as "c" using (d)`,

		"describe my.topic":                                            `describe "my.topic"`,
		"select -a at time zone b ^ 2, at":                             `select ("timezone"(b, (- a)) ^ 2), at`,
		"select c <> ALL(array[1])":                                    `select (c <> all ("jsonb_build_array"(1)))`,
		"with a as (select 1 from a) select 2 from A join b using (c)": `select 2 from (select 1 from "a") as "a" inner join "b" using (c)`,
		"select 1 from t, lateral explode(a) b(c)":                     `select 1 from "t" join unnest(a) as "b"("c") on true`,
		"explain select distinct COUNT(distinct a) filter (where b) from t group by 1 having c order by 1 desc nulls last offset 2 limit 1": `explain select distinct ` +
			`"count"(distinct a) filter (where b) from "t" group by 1 having c order by 1 desc nulls last limit 1 offset 2`,
	} {
		if s, err := Parse(text); err != nil || s.String() != want {
			t.Errorf("%s\nis %v, %v\nwant %s", text, s, err, want)
		}
	}
}

func TestMistakesHaveAPlaceAndAReason(t *testing.T) {
	for text, want := range map[string]string{
		"":                                       "line 1, column 1: expected select, but the statement ends",
		"select ä,\n  from t":                    "line 2, column 3: expected an expression, but found from",
		"select 'ä' 'b'":                         "line 1, column 12: expected the end of the statement",
		"select 'a":                              "column 8: the quote ' is not closed",
		"select 1 /* a":                          "the comment has no end",
		"select ‘eu’":                            "typographic quote",
		"select 1 from t where id = 7abc":        "7abc is not a number",
		"select 1 from t where group = 1":        `write the field as "group" or value.group`,
		"select 1; select 2":                     "only one statement",
		"select 1 limit 1.5":                     "expected a whole number",
		"select 1 from a join b using (a.id)":    "expected ), but found .",
		"select 1 from a outer join b on x":      "outer join is not supported",
		"select 1 from a asof left join b on x":  "asof join is not supported",
		"select x notnull from a":                "write is null, or is not null",
		"select 1 from a anti join b on x":       "anti join is not supported",
		"select 1 from a with (history = 'x')":   "history applies to table(…)",
		"select 1 from table(a) with(history=1)": "expected 'partial'",
		"select 1 from a, unnest(b)":             "the elements need a name",
		"select 1 from a, unnest(b) c join d":    "a join comes before unnest",
		"select 1 from a full join unnest(b) c":  "unnest follows a comma",
		"with recursive a as (select 1)":         "with recursive is not supported",

		"with t as (select 1) select 1 from table(t)": "t is a name of with",

		"select 1 from table(a) with (lateness = '1h')":                     "lateness applies to a stream",
		"select 1 from a with (event_time = 'at')":                          "no effect without lateness",
		"select 1 from a with (lateness = 1)":                               "expected an interval in single quotes",
		"select 1 from table(a) for system_time as of now()":                "follows a join",
		"select 1 from a join b for system_time as of a.t on x":             "follows table(TOPIC)",
		"select 1 from a join table(b) c for system_time as of a.t on x":    "before the alias",
		"select 1 from a full join table(b) for system_time as of a.t on x": "an inner join or a left join",
		"create materialized view v as select 1":                            "millrace view create",

		"select f() over (rows 1 following)":         "the frame ends before it begins",
		"select f() over (groups 1 preceding)":       "groups is not supported",
		"select 1 window w as (), W as ()":           "two windows are called W",
		"select 1 window w as (order by f() over w)": "a window function is not allowed here",

		"select 1 from t where offset > 5":     "rowoffset",
		"delete from t":                        "statements only read",
		"CREATE STREAM s AS SELECT * FROM t":   "create is not supported",
		"insert into s select * from t":        "insert is not supported",
		"show queries":                         "show is not supported",
		"terminate q":                          "terminate is not supported",
		"drop table t":                         "drop is not supported",
		"select * from t emit changes":         "--follow",
		"select * from t partition by a":       "partition by is not supported",
		"select 1 from t window tumbling (1)":  "date_bin",
		"select 1 from a join b within 1 hour": "a join within a time is not supported",

		"select " + strings.Repeat("(", 10_000):                                               "nested more than 100 deep",
		"select " + strings.Repeat("not ", 10_000):                                            "nested more than 100 deep",
		strings.Repeat("select 1 from (", 1000):                                               "at most 32 selects",
		strings.Repeat("with a as (", 1000):                                                   "at most 32 selects",
		"with a as (select 1)" + strings.Repeat(", a as (select 1 from a join a b on x)", 50): "counts each time",
		"select " + strings.Repeat("(select ", 1000):                                          "at most 32 selects",
		"select 1" + strings.Repeat(", (select 1)", 32):                                       "at most 32 selects",
		"select 1" + strings.Repeat(" union all select 1", 32):                                "at most 32 selects",
		strings.Repeat("(", 1000):                                                             "at most 32 selects",
		"select 1 from t" + strings.Repeat(", t", 16):                                         "at most 16 tables",
		"select 1" + strings.Repeat(", (select 1 from a, b, c)", 22):                          "at most 64 topics",
		"select (select 1" + strings.Repeat("+1", 60) + ")" + strings.Repeat("+1", 60):        "nested more than 100 deep",

		"select 1" + strings.Repeat(", f() over w", 99) + " window w as (order by 1" + strings.Repeat(",1", 999) + ")": "named windows",

		"select 1" + strings.Repeat("+1", 10_000):  "nested more than 100 deep",
		"select " + strings.Repeat("1", MaxLength): "65536 are allowed",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s: %v, want %s", text, err, want)
		}
	}
	long := "with a as (select 1" + strings.Repeat(",1", 25_000) + "), b as (select 1 from a join a c on x) select 1 from b"
	if _, err := Parse(long); err != nil {
		t.Error(err)
	}
	if _, err := Parse(long + " join a on x"); err == nil || !strings.Contains(err.Error(), "the selects of with have more than") {
		t.Errorf("a long select that is used often: %v", err)
	}
	if _, err := ParseCondition("a = 1" + strings.Repeat(" or a = 1", 1000)); err != nil {
		t.Errorf("a long list of conditions: %v", err)
	}
}
