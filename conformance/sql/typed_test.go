package sql

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// The table typed has a column of each type, and its topic has the change events that CDC writes for it. A strict query must give
// PostgreSQL's values, as PostgreSQL's text, and PostgreSQL's types.

type typedColumn struct {
	name, sqlType string
	schema        string // of Connect
	payload       string // the expression that gives the value in a record; # is the column
	values        string
}

func debezium(carrier, name string) string {
	return `"type":"` + carrier + `","name":"io.debezium.` + name + `"`
}

const decimalSchema = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`

var typedColumns = []typedColumn{
	{"small", "int", `"type":"int32"`, "#", "0|1|2|-3|7|25|100"},
	{"large", "bigint", `"type":"int64"`, "#", "0|1|5|-8|3000000000"},
	{"price", "numeric(10,2)", decimalSchema, "#", "0|0.10|0.50|2.50|-2.50|19.99|100"},
	{"weight", "float8", `"type":"double"`, "#", "0|0.1|0.5|2.5|-1.5|4.35|0.00001"},
	{"gauge", "real", `"type":"float"`, "#", "0|0.1|0.3|2.5|19.99"},
	{"word", "text", `"type":"string"`, "#", "a|ab|Ab|paid||x,y|10|9|2026-01-05|2026-01-05 00:00"},
	{"code", "char(5)", `"type":"string","parameters":{"__debezium.source.column.type":"BPCHAR"}`, "#", "a|ab|paid|abcde"},
	{"due", "date", debezium("int32", "time.Date"), "# - date '1970-01-01'", "2026-01-31|2024-02-29|2026-01-05|1969-12-31"},
	{"local", "timestamp", debezium("int64", "time.MicroTimestamp"), "(extract(epoch from #) * 1e6)::bigint",
		"2026-01-05 00:00|2026-03-29 02:30|2026-10-25 02:30:00.123456|1969-12-31 08:15"},
	{"instant", "timestamptz", debezium("string", "time.ZonedTimestamp"), `to_char(#, 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`,
		"2026-01-05 00:00Z|2026-01-31 23:30Z|2026-10-25 01:30Z|2026-07-01 12:00:00.25+02"},
	{"opens", "time", debezium("int64", "time.MicroTime"), "(extract(epoch from #) * 1e6)::bigint", "00:00|09:00|10:30:00.5|23:15"},
	{"delay", "interval", debezium("string", "time.Interval"), `'P' || extract(year from #) || 'Y' || extract(month from #) || 'M' || ` +
		`extract(day from #) || 'DT' || extract(hour from #) || 'H' || extract(minute from #) || 'M' || extract(second from #) || 'S'`,
		"1 day|24 hours|36 hours|1 month|30 days|-2 days 3 hours|1 year 2 months|00:00:01.5"},
	{"flag", "boolean", `"type":"boolean"`, "#", "t|f"},
	{"ticket", "uuid", debezium("string", "data.Uuid"), "#", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|12345678-1234-4234-8234-123456789012"},
	{"digest", "bytea", `"type":"bytes"`, "encode(#, 'base64')", `\x|\x00ff|ab`},
	{"counts", "int[]", `"type":"array","items":{"type":"int32"}`, "#", "{}|{1}|{1,2,3}|{3,NULL}|{10,2}"},
	{"labels", "text[]", `"type":"array","items":{"type":"string"}`, "#", `{}|{a}|{a,b}|{paid,NULL}|{"x y",""}`},
	{"doc", "jsonb", debezium("string", "data.Json"), "#::text",
		`{}|null|7|"7"|[1,2]|{"a":1,"b":"x"}|{"a":"1","b":null}|{"a":2.50,"long":{"z":[1,"é"],"yy":true}}`},
}

// orderedSymbols stand for the types that have an order in PostgreSQL, and for which there are min and max.
var orderedSymbols = strings.Split("I N F T D L Z C V", " ")

// everyTypeRules has I for integers, N numeric, F floats, T text, D date, L timestamp, Z timestamptz, C time, V interval, B boolean,
// J jsonb, Y bytea, and X for any of them.
func everyTypeRules() grammar {
	rules := grammar{
		"I": {"small", "large", "2", "(-4)", "", "(<I> + <I>)", "(<I> * small)", "(<I> / 2)", "(<I> % 3)", "abs(<I>)", "length(<T>)",
			"octet_length(<T>)", "length(<Y>)", "(<N>)::bigint", "(<F>)::bigint", "(<D> - <D>)", "cardinality(counts)", "counts[1]", "(<B>)::int"},
		"N": {"price", "0.1", "2.5", "", "(<N> - <I>)", "(<N> * <N>)", "round(<N> / 3, 2)", "round(<N>)", "floor(<N>)", "(<I>)::numeric",
			"(<F>)::numeric", "extract(day from <V>)", "extract(hour from <V>)", "extract(dow from <D>)", "extract(minute from <C>)"},
		"F": {"weight", "gauge", "0.1::float8", "", "(<F> + <F>)", "(<F> * <I>)", "(<F> / 4)", "(<F> * <N>)", "round(<F>)", "ceil(<F>)",
			"abs(<F>)", "(<N>)::real", "(- <F>)"},
		"T": {"word", "code", "'paid'::text", "", "(<T> || <T>)", "upper(<T>)", "right(<T>, 2)", "concat(<T>, <B>)", "(<X>)::text",
			"(<J> ->> 'a')", "(<J> ->> 'long')", "jsonb_typeof(<J>)", "labels[1]", "labels::text", "counts::text", "ticket::text"},
		"D": {"due", "date '2026-01-05'", "", "(<D> + 30)", "(<D> - small)", "(<L>)::date", "(<Z>)::date"},
		"L": {"local", "timestamp '2026-01-05 00:00+02'", "", "(<L> + <V>)", "(<D> - <V>)", "(<D> + <C>)", "date_trunc('week', <L>)",
			"(<Z> at time zone 'Europe/Berlin')", "(<D>)::timestamp"},
		"Z": {"instant", "timestamptz '2026-01-31 22:00+01'", "", "(<Z> - <V>)", "date_trunc('month', <D>)", "(<L>)::timestamptz",
			"date_trunc('day', <Z>, 'America/New_York')", "(<L> at time zone 'Europe/Berlin')"},
		"C": {"opens", "time '10:30'", "", "(<C> + <V>)", "(<C> - <V>)", "(<L>)::time"},
		"V": {"delay", "interval '1 day'", "interval '25 hours'", "", "(<L> - <L>)", "(<Z> - <D>)", "(<C> - <C>)", "(<V> + <V>)", "(<V> - <V>)",
			"(<V> * 1.5)", "(<V> / 4)", "(- <V>)", "age(<L>, <L>)"},
		"J": {"doc", "", "(<J> -> 'a')", "(<J> -> 'b')", "(<J> -> 'long')", "(<J> -> 0)"},
		"Y": {"digest", "", "(<Y> || <Y>)"},
		"B": {"flag", "", "(<B> and <B>)", "(not <B>)", "(<T> like '%d')", "(<T> in ('a', 'b', 'ab', 'paid'))", "(<I> = any(counts))",
			"(<T> <> all(labels))", "(counts @> '{1}')", "(counts < '{1,3}')", "(<J> is null)", "(<J> = '1')", "(<J> < <J>)", "(<J> @> '{\"a\":1}')",
			"(<F> > <N>)", "(<F> in (0.1, 0.3))", "(<D> < <L>)", "(<D> = '2026-01-05 10:00')", "(<V> > '1 day')", "(<C> > '9:00')",
			"(<Y> = 'ab')", "(ticket = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11')"},
		"X": {"<B>", "<J>", "<Y>"},
		"S": {"select id, <X> as v from typed", "select id, <X> as v from typed", "select id, <B> as v from typed",
			"select flag as id, array_agg(<I> order by id) as v from typed group by 1", "select 1 as id, count(<J>) as v from typed",
			"select 1 as id, sum(<I>) / 2 > 10 as v from typed", "select 1 as id, sum(<V>) as v from typed",
			"select id, sum(<I>) over (order by id) as v from typed"},
	}
	for _, symbol := range orderedSymbols {
		of := func(forms ...string) []string {
			return strings.Split(strings.ReplaceAll(strings.Join(forms, ";"), "#", "<"+symbol+">"), ";")
		}
		rules["X"] = append(rules["X"], of("#")...)
		rules[symbol] = append(rules[symbol], of("coalesce(#, #)", "case when <B> then # else # end", "nullif(#, #)")...)
		rules["B"] = append(rules["B"], of("(# = #)", "(# < #)", "(# is distinct from #)")...)
		rules["S"] = append(rules["S"], of("select 1 as id, count(distinct #) as v from typed",
			"select id, rank() over (order by #) as v from typed", "select 1 as id, max(#) = greatest(min(#), max(#)) as v from typed",
			"select 1 as id, count(*) as v from (select # as x from typed) a join (select # as y from typed) b on x = y",
			"select id, # in (select # from typed) as v from typed")...)
	}
	return rules
}

// fillTyped creates the table, and writes its rows to the topic.
func fillTyped(t *testing.T, j judge, dice *rand.Rand) {
	definitions, fields, payloads := []string{"id int"}, []string{`{"field":"id","type":"int32"}`}, []string{"'id', id"}
	for _, c := range typedColumns {
		definitions = append(definitions, c.name+" "+c.sqlType)
		fields = append(fields, fmt.Sprintf(`{"field":%q,%s}`, c.name, c.schema))
		payloads = append(payloads, "'"+c.name+"', "+strings.ReplaceAll(c.payload, "#", c.name))
	}
	script := "create table typed (" + strings.Join(definitions, ", ") + ");"
	for id := range 20 {
		row := []string{fmt.Sprint(id)}
		for _, c := range typedColumns {
			if row = append(row, "'"+oneOf(dice, strings.Split(c.values, "|")...)+"'"); dice.IntN(8) == 0 {
				row[len(row)-1] = "null"
			}
		}
		script += "insert into typed values (" + strings.Join(row, ", ") + ");"
	}
	script += "select id, json_build_object(" + strings.Join(payloads, ", ") + ") from typed"
	results := must(j.db.PgConn().Exec(t.Context(), script).ReadAll())(t)
	must(kadm.NewClient(j.cfg.Client).CreateTopics(t.Context(), 1, 1, nil, "typed"))(t)
	var records []*kgo.Record
	for _, row := range results[len(results)-1].Rows {
		records = append(records, &kgo.Record{Topic: "typed", Key: row[0], Value: fmt.Appendf(nil, `{"schema":{"type":"struct","fields":`+
			`[{"field":"after","type":"struct","fields":[%s]}]},"payload":{"op":"c","after":%s}}`, strings.Join(fields, ","), row[1])})
	}
	must(0, j.cfg.Client.ProduceSync(t.Context(), records...).FirstErr())(t)
}

// postgresTypes has the types by the names that pgx has for them.
var postgresTypes = map[string]string{"bool": "boolean", "int4": "integer", "int8": "bigint", "float4": "real", "float8": "double precision",
	"bpchar": "character", "_int4": "array", "_int8": "array"}

func compareTyped(t *testing.T, j judge) {
	dice := rand.New(rand.NewPCG(uint64(setting(t, "SQL_SEED", 1)), 4))
	fillTyped(t, j, dice)
	j.cfg.Strict = true
	g, count, answered := generator{dice, everyTypeRules()}, setting(t, "SQL_STATEMENTS", 300), 0
	captured := strings.NewReplacer("from typed", "from captured(typed)")
	for range count {
		inner := g.statement(1 + dice.IntN(3))
		statement := "select id::text, v::text from (" + inner + ") q"
		theirs, err := j.db.PgConn().Exec(t.Context(), statement+";"+inner).ReadAll()
		if err != nil { // such as an integer that is out of range
			continue
		}
		ours, _, err := j.ask(t, captured.Replace(statement))
		if err != nil {
			t.Errorf("%s\n%v", inner, err)
			continue
		}
		if text := difference(statement, ours, theirs[0]); text != "" {
			t.Errorf("%s\n%s", inner, text)
		}
		got := must(query.Prepare(t.Context(), j.cfg, captured.Replace(inner)))(t).Types()[1].ID
		want, _ := j.db.TypeMap().TypeForOID(theirs[1].FieldDescriptions[1].DataTypeOID)
		// ->> gives a dynamic value, so that it can also be compared with a number.
		if name := got.String(); name != want.Name && name != postgresTypes[want.Name] && got != plan.TypeDynamic {
			t.Errorf("%s\nhas the type %s, and in PostgreSQL %s", inner, got, want.Name)
		}
		answered++
	}
	if answered < count*9/10 {
		t.Errorf("only %d of %d statements were compared", answered, count)
	}
}
