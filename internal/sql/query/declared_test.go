package query_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/sql/query"
)

// writeTypedTable writes rows with Connect's schema to the topic t, and rows of plain JSON to the topic bare.
func (m mill) writeTypedTable() {
	const schema = `{"schema":{"type":"struct","fields":[` +
		`{"field":"tm","type":"int64","name":"io.debezium.time.MicroTime"},{"field":"ns","type":"int64","name":"io.debezium.time.NanoTime"},` +
		`{"field":"tz","type":"string","name":"io.debezium.time.ZonedTime"},{"field":"iv","type":"string","name":"io.debezium.time.Interval"},` +
		`{"field":"us","type":"int64","name":"io.debezium.time.MicroDuration"},{"field":"due","type":"int32","name":"io.debezium.time.Date"},` +
		`{"field":"until","type":"int64","name":"io.debezium.time.MicroTimestamp"},{"field":"tags","type":"array","items":{"type":"string"}},` +
		`{"field":"doc","type":"string","name":"io.debezium.data.Json"},{"field":"raw","type":"bytes"},{"field":"qty","type":"int32"},` +
		`{"field":"big","type":"int64"},{"field":"weight","type":"double"},` +
		`{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0"}}]},"payload":`
	rows := []string{
		`{"id":1,"tm":32400000000,"ns":32400000000001,"tz":"09:00:00Z","iv":"P0Y0M2DT0H0M0S","us":172800000000,"due":2146033979,` +
			`"until":9223372036854775807,"tags":[],"doc":"[[1],2]","raw":"YWI=","qty":7,"big":7,"weight":7,"price":7}`,
		`{"id":2,"tm":37800000000,"ns":32400000000000,"tz":"10:30:00.5Z","iv":"P0Y0M10DT0H0M0S","us":864000000000,"due":20484,` +
			`"until":1769817600000000,"tags":["a","b"],"doc":"[[3]]","raw":"/w==","qty":6,"big":6,"weight":6,"price":6}`,
		`{"id":3,"tm":61200000000,"iv":"P0Y0M0DT48H0M0S","us":10800000000,"due":-2147472691,"until":-9223372036854775808,"tags":["b"]}`,
		`{"id":4}`,
	}
	for i, row := range rows {
		for field := range strings.FieldsSeq("tm ns tz iv us due until tags doc raw qty big weight price") {
			if !strings.Contains(row, `"`+field+`"`) {
				row = `{"` + field + `":null,` + row[1:]
			}
		}
		rows[i] = fmt.Sprint(i, "=", schema, row, "}")
	}
	m.write("t", rows...)
	m.write("bare", `1={"id":1,"tm":"09:00:00.000000","iv":"P0Y0M2DT0H0M0S","due":"2026-01-31","tags":[],"qty":7,"price":7.5,"label":"2 days"}`,
		`2={"id":2,"tm":"10:30:00.000000","iv":"P0Y0M10DT0H0M0S","due":"2026-02-01","tags":["a"],"qty":6,"price":6.5,"label":"x"}`)
}

// outcome returns the rows of a statement, or why it has none that can be trusted.
func (m mill) outcome(statement string) string {
	result, err := m.try(m.t.Context(), statement)
	switch {
	case err != nil:
		return err.Error()
	case len(result.Incomplete) > 0:
		return strings.Join(result.Incomplete, " ")
	}
	return fmt.Sprint(result.Rows)
}

func idsWhere(topic, condition string) string {
	return "select id from table(" + topic + ") where " + condition + " order by 1"
}

func TestDeclaredTypesAreComparedAsInPostgreSQL(t *testing.T) {
	m := start(t)
	m.writeTypedTable()
	for _, c := range [][2]string{
		{idsWhere("t", "tm between '09:00' and '17:00'"), "[[1] [2] [3]]"},
		{idsWhere("t", "tm > '9:00'"), "[[2] [3]]"},
		{idsWhere("t", "'10:30' = tm"), "[[2]]"},
		{idsWhere("t", "tm in ('1:00', '2:00', '3:00', '10:30')"), "[[2]]"},
		{idsWhere("t", "tm = any(array['9:00'])"), "[[1]]"},
		{idsWhere("t", "tm + iv > time '10:00'"), "[[2] [3]]"},
		{idsWhere("t", "ns > '9:00'"), "[[1]]"},
		{idsWhere("t", "tz::time > '9:00'"), "[[2]]"},
		{idsWhere("t", "iv > '5 days'"), "[[2]]"},
		{idsWhere("t", "iv = '2 days'"), "[[1] [3]]"},
		{idsWhere("t", "coalesce(iv, '12 days') > '5 days'"), "[[2] [4]]"},
		{idsWhere("t", "us > '5 days'"), "[[2]]"},
		{idsWhere("t", "us = iv"), "[[1] [2]]"},
		{idsWhere("t", "us / 1000000 > 100000"), "[[1] [2]]"},
		{idsWhere("t", "extract(epoch from us) = 172800"), "[[1]]"},
		{idsWhere("t", "due = 'infinity'"), "[[1]]"},
		{idsWhere("t", "due > '2026-01-01'"), "[[1] [2]]"},
		{idsWhere("t", "due in ('infinity', '-infinity')"), "[[1] [3]]"},
		{idsWhere("t", "until = 'Infinity'"), "[[1]]"},
		{idsWhere("t", "until < now()"), "[[2] [3]]"},
		{idsWhere("t", "until = due"), "[[1] [2] [3]]"},
		{idsWhere("t", "tags <> '{}'"), "[[2] [3]]"},
		{idsWhere("t", "tags = jsonb_build_array('a', 'b')"), "[[2]]"},
		{idsWhere("t", "doc <> '{}'"), "[[1] [2]]"},
		{idsWhere("t", `raw = '\xFF'`), "[[2]]"},
		{"select id from table(t) order by iv desc nulls last, id", "[[2] [1] [3] [4]]"},
		{"select id from table(t) order by until", "[[3] [2] [1] [4]]"},
		{"select max(iv), max(iv)::interval, sum(iv), count(distinct iv), max(tm) from table(t)",
			"[[P0Y0M10DT0H0M0S 10 days 12 days 48:00:00 2 17:00:00.000000]]"},
		{"select id from (select id, iv from table(t)) t where iv > '5 days'", "[[2]]"},
		{"select a.id, b.id from table(t) a join table(t) b on a.iv = b.us order by 1", "[[1 1] [2 2] [3 1]]"},
		{"select a.id from table(t) a join table(t) b on a.due = b.until order by 1", "[[1] [2] [3]]"},
		{"select a.id from table(t) a join table(bare) b on a.tm = b.tm order by 1", "[[1] [2]]"},
		{idsWhere("t", "due = '2026-01-31 10:00'"), "[[2]]"},
		{idsWhere("t", "id = 2 and due - date '2026-01-01' = 30 and due + 30 = '2026-03-02'"), "[[2]]"},
		{idsWhere("t", "tags = '{a,b}' and tags @> '{b}'"), "[[2]]"},
		{"select max(tags) from table(t)", `[[["b"]]]`},
		{idsWhere("t", "qty / 2 = 3"), "[[1] [2]]"},
		{idsWhere("t", "coalesce(qty + big, 0) / 4 = 3"), "[[1] [2]]"},
		{"select sum(qty) / count(qty) from table(t)", "[[6]]"},
		{"select max(n) / 2 from (select qty as n from table(t)) t", "[[3]]"},
		{idsWhere("t", "qty::bigint / 2 = 3"), "[[1] [2]]"},
		{idsWhere("t", "qty::numeric / 2 = 3 and qty / 2.0 = 3"), "[[2]]"},
		{idsWhere("t", "qty * 2 / 2 = 7"), "[[1]]"},
		{idsWhere("t", "price / 2 = 3 and weight / 2 = 3"), "[[2]]"},
		{"select sum(big) / count(big), sum(price) / 2, avg(qty) / 2 from table(t)", "[[6.5 6.5 3.25]]"},
		{"select max(n) / 2 from (select price as n from table(t)) t", "[[3.5]]"},
		{"select round(weight / 2 - 1), (weight / 2 - 1)::int, round(price / 2 - 1) from table(t) where id = 1", "[[2 2 3]]"},
		{idsWhere("t", "tags[1] = 'b'"), "[[3]]"},
		{"select (array_agg(id order by id))[1], cardinality(array_agg(qty)) from table(t)", "[[1 4]]"},
		{idsWhere("t", "tags->0 = 'a' and tags->>1 = 'b'"), "[[2]]"},
		{idsWhere("t", "doc[0][0] = 3"), "[[2]]"},
		{idsWhere("t", "length(raw) = 2 and octet_length(raw) = 2"), "[[1]]"},
		{idsWhere("t", "raw = 'ab' and raw || raw = 'abab'"), "[[1]]"},
		{idsWhere("t", "length(raw::text) = 4"), "[[2]]"},

		// Plain JSON is read as PostgreSQL reads numeric, text and jsonb.
		{idsWhere("bare", "qty / 2 = 3"), "[[2]]"},
		{idsWhere("bare", "price / qty > 1"), "[[1] [2]]"},
		{idsWhere("bare", "tags[0] = 'a'"), "[[2]]"},
		{idsWhere("bare", "tm > '9:00'"), "[]"},
		{idsWhere("bare", "tm::time > '9:00'"), "[[2]]"},
		{"select id from table(bare) order by iv::interval", "[[1] [2]]"},
		{"select '2 days' in (select b.label from table(bare) b order by b.id desc)", "[[true]]"},
	} {
		for _, m.Strict = range []bool{false, true} {
			if got := m.outcome(c[0]); got != c[1] {
				t.Errorf("%s, strict %t: got %s, want %s", c[0], m.Strict, got, c[1])
			}
		}
	}
}

func TestAStrictQueryAgreesWithPostgreSQLOrStops(t *testing.T) {
	m := start(t)
	m.writeTypedTable()
	for _, c := range []struct{ statement, strict, adHoc string }{
		{idsWhere("bare", "due = '2026-1-31'"), "Write a constant as '2026-01-31'", "[]"},
		{idsWhere("bare", "due <> 'unknown' and due >= '2026-02'"), "[[2]]", "[[2]]"},
		{idsWhere("bare", "tags <> '{}'"), "cardinality(COLUMN) = 0", "[[1] [2]]"},
		{idsWhere("t", "substr(raw, 1, 1) = 'a'"), "COLUMN::text", "[]"},
		{idsWhere("t", "raw like 'a%'"), "COLUMN::text", "[]"},
	} {
		m.Strict = false
		if got := m.outcome(c.statement); got != c.adHoc {
			t.Errorf("%s: got %s, want %s", c.statement, got, c.adHoc)
		}
		m.Strict = true
		if got := m.outcome(c.statement); got != c.strict && (c.strict[0] == '[' || !strings.Contains(got, c.strict)) {
			t.Errorf("%s, strict: got %s, want %s", c.statement, got, c.strict)
		}
	}
}

func TestWhatDoesNotFitItsTypesIsRefusedBeforeTheQueryStarts(t *testing.T) {
	m := start(t)
	m.writeTypedTable()
	for condition, want := range map[string]string{
		"due = '2026-1-31'":    `column 37: the string "2026-1-31" is not a timestamp`,
		"tm = '10:30 AM'":      `column 36: the string "10:30 AM" is not a time of day`,
		"qty = 'seven'":        `column 37: the string "seven" is not a number`,
		"tags = 'a'":           `column 38: the string "a" is not an array`,
		"tags[0] = 'a'":        "column 31: tags[0]: the elements of an array count from 1",
		"qty = tags[1]":        "column 31: integer cannot be compared with text",
		"id = 0 and qty":       "column 42: qty is integer, and a condition must be true or false",
		"tags[1] + 1 > 0":      "column 31: there is no operator text + integer",
		"abs(due) > 0":         "column 31: abs does not take date",
		"tm::date = due":       "column 31: time cannot be cast to date",
		"cardinality(qty) > 0": "integer is not an array",
	} {
		_, err := query.Prepare(t.Context(), m.Config, idsWhere("t", condition))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", condition, err, want)
		}
	}
}

func typedRecord(key, field, payload string) string {
	return key + `={"schema":{"type":"struct","fields":[{"field":"v",` + field + `}]},"payload":{"v":` + payload + `}}`
}

func TestTheNewestSchemaGivesAColumnItsType(t *testing.T) {
	m := start(t)
	const text, whole, double = `"type":"string"`, `"type":"int32"`, `"type":"double"`
	event := func(key, field, payload string) string {
		return key + `={"schema":{"type":"struct","fields":[{"field":"after","type":"struct","fields":[{"field":"v",` + field + `}]}]},` +
			`"payload":{"op":"c","after":{"v":` + payload + `}}}`
	}
	m.write("replaced", event("1", text, `"seven"`), event("1", whole, "7"))
	m.write("left", event("1", text, `"seven"`), event("2", whole, "7"))
	m.write("widened", typedRecord("1", double, "2.5"), typedRecord("2", whole, "7"))
	m.write("deleted", typedRecord("1", whole, "7"))
	for n := range 3 {
		tombstones := make([]*kgo.Record, 100)
		for i := range tombstones {
			tombstones[i] = &kgo.Record{Topic: "deleted", Key: fmt.Append(nil, "old", n, i)}
		}
		m.produce(tombstones...)
	}
	for statement, want := range map[string]string{
		"select v / 2 from captured(replaced)":                          "[[3]]",
		"select v / 2 from captured(left)":                              `offset 0 of partition 0 of left: v: the string "seven" does not fit the type integer`,
		"select v, value->>'v' from captured(left) where v is not null": "[[seven seven] [7 7]]",
		"select v / 2 from table(widened)":                              "[[1.25] [3.5]]",
		"select v / 2 from table(deleted)":                              "[[3]]",
	} {
		if got := m.outcome(statement); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
}

func TestStringsAreComparedAsTheirDeclaredTypes(t *testing.T) {
	m := start(t)
	declared := func(name string) string {
		return `"type":"string","parameters":{"__debezium.source.column.type":"` + name + `"}`
	}
	m.write("chars", typedRecord("1", declared("BPCHAR"), `"paid  "`), typedRecord("2", declared("BPCHAR"), `"ab    "`))
	m.write("mails", typedRecord("1", declared("CITEXT"), `"Ann@x"`), typedRecord("2", declared("CITEXT"), `"ann@X"`))
	m.write("labels", typedRecord("1", `"type":"string"`, `"2026-01-05"`), typedRecord("2", `"type":"string"`, `"2026-01-05 00:00"`))
	for statement, want := range map[string]string{
		"select length(v), v || '-', right(v, 2), v like '%d', v::text = 'paid' from table(chars) where v = 'paid'": "[[4 paid- id false true]]",
		"select count(distinct coalesce(nullif(v, 'ab'), 'paid')) from table(chars)":                                "[[1]]",
		"select count(*), count(distinct v) from table(mails) where v = 'ANN@X' and v like 'a%'":                    "[[2 1]]",
		"select count(*) from table(mails) a join table(mails) b on a.v = b.v":                                      "[[4]]",
		"select count(distinct v), count(*) filter (where v = '2026-01-05') from table(labels)":                     "[[2 1]]",
		"select count(*) from table(labels) where v < timestamptz '2026-01-05 00:01'":                               "[[2]]",
	} {
		for _, m.Strict = range []bool{false, true} {
			if got := m.outcome(statement); got != want {
				t.Errorf("%s, strict %t: got %s, want %s", statement, m.Strict, got, want)
			}
		}
	}
}

func TestStringsOfMySQLAreComparedByTheirCollation(t *testing.T) {
	m := start(t)
	write := func(topic, collation string, texts ...string) {
		var records []string
		for i, text := range texts {
			declared := `"type":"string","parameters":{"io.millrace.collation":"` + collation + `"}`
			records = append(records, typedRecord(fmt.Sprint(i), declared, `"`+text+`"`))
		}
		m.write(topic, records...)
	}
	write("codes", "utf8mb4_general_ci", "DE", "de", "at")
	write("tokens", "utf8mb4_bin", "DE", "de")
	write("names", "utf8mb4_0900_ai_ci", "René", "rene")
	m.write("states", typedRecord("1", `"type":"string","name":"io.debezium.data.Enum","parameters":{"io.millrace.collation":"latin1_swedish_ci"}`, `"PAID"`))
	m.write("tags", typedRecord("1", `"type":"string","name":"io.debezium.data.EnumSet","parameters":{"io.millrace.collation":"latin1_swedish_ci"}`, `"A,B"`))
	const stops = "differ only in accents or trailing spaces"
	for _, c := range []struct{ statement, want, strict string }{
		{"select count(*) from table(codes) a join table(codes) b on a.v = b.v", "[[5]]", ""},
		{"select count(*), count(distinct v) from table(codes) where v in ('De', 'a', 'b', 'c') and v like 'd%'", "[[2 1]]", ""},
		{"select count(*) from table(codes) where 'AT' in (select v from table(codes))", "[[3]]", ""},
		{"select min(v), count(*) filter (where v::text = 'de') from table(codes)", "[[at 1]]", ""},
		{"select count(distinct v), count(*) filter (where v = 'de') from table(tokens)", "[[2 1]]", ""},
		{"select v from table(states) where v = 'paid' and v in ('paid', 'a', 'b', 'c') and v like 'p%'", "[[PAID]]", ""},
		{"select v from table(tags) where v = 'a,b' and v like '%b'", "[[A,B]]", ""},
		{"select count(distinct lower(v)) from table(names)", "[[2]]", ""},
		{"select count(*) from table(codes) where v = 'at '", "[[1]]", stops},
		{"select count(*) from table(names) a join table(names) b on a.v = b.v", "[[4]]", stops},
		{"select count(*) from table(names) group by v", "[[2]]", stops},
		{"select count(distinct v) from table(names)", "[[1]]", stops},
		{"select distinct v from table(names)", "[[René]]", stops},
	} {
		for _, m.Strict = range []bool{false, true} {
			want := c.want
			if m.Strict && c.strict != "" {
				want = c.strict
			}
			if got := m.outcome(c.statement); !strings.Contains(got, want) {
				t.Errorf("%s, strict %t: got %s, want %s", c.statement, m.Strict, got, want)
			}
		}
	}
}

func TestAStrictQueryTakesTheNamesOfASchema(t *testing.T) {
	m := start(t)
	m.writeTypedTable()
	m.write("u", typedRecord("1", `"type":"int32"`, "7"))
	m.Strict = true
	for statement, want := range map[string]string{
		"select * from table(u)":                                                     "[[1 7]]",
		"select big from table(t) join table(u) on qty = v":                          "[[7]]",
		"select v from table(u) where exists (select 1 from table(t) where qty = v)": "[[7]]",
		"select qty % 2 as odd, count(*) from table(bare) group by odd order by 1":   "[[0 1] [1 1]]",
		"select qty % 2 as qty, count(*) from table(bare) group by qty order by 1":   "[[0 1] [1 1]]",
		"select qty % 2 as price, count(*) from table(bare) group by price":          "price is an alias, and also a field of bare",
		"select * from table(bare)":                                                  "depends on the newest records of bare",
		"select label from table(bare) join table(u) on qty = v":                     "depends on the newest records of bare",
	} {
		if got := m.outcome(statement); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
}

func TestASchemaThatThePlanHasMissedMakesTheAnswerIncomplete(t *testing.T) {
	m := start(t)
	m.write("t")
	q, err := query.Prepare(t.Context(), m.Config, "select v / 2 from t")
	if err != nil {
		t.Fatal(err)
	}
	_, value, _ := strings.Cut(typedRecord("", `"type":"int32"`, "7"), "=")
	m.produce(&kgo.Record{Topic: "t", Value: []byte(value)})
	if a, err := q.Collect(t.Context()); err != nil || !strings.Contains(fmt.Sprint(a.Incomplete), "Run it again") {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestAFieldMayHaveTheNameOfAFunctionOfTheSession(t *testing.T) {
	m := start(t)
	m.CreateTopic("t", 1)
	m.produce(&kgo.Record{Topic: "t", Value: []byte(`{"current_user":"ada"}`)})
	m.is(`select current_user, "session_user" is null, t.current_role is null from t`, "[[ada true true]]", "")
}
