package query_test

import (
	"fmt"
	"strings"
	"testing"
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
			"[[P0Y0M10DT0H0M0S 10 days 14 days 2 17:00:00.000000]]"},
		{"select id from (select id, iv from table(t)) t where iv > '5 days'", "[[2]]"},
		{"select a.id, b.id from table(t) a join table(t) b on a.iv = b.us order by 1", "[[1 1] [2 2] [3 1]]"},
		{"select a.id from table(t) a join table(t) b on a.due = b.until order by 1", "[[1] [2] [3]]"},
		{"select a.id from table(t) a join table(bare) b on a.tm = b.tm order by 1", "[[1] [2]]"},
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
	const quotient, subscript = "A::bigint / B::bigint", "COLUMN->0"
	for _, c := range []struct{ statement, strict, adHoc string }{
		{idsWhere("t", "due = '2026-1-31'"), "Write a constant as '2026-01-31'", "[]"},
		{idsWhere("t", "due = 'Jan 31 2026' and id = 2"), "Write a constant as '2026-01-31'", "[]"},
		{idsWhere("t", "due = '2026-01-31 10:00'"), "[[2]]", "[]"},
		{idsWhere("t", "tm = '10:30 AM'"), "Write a constant as '18:30:00'", "[]"},
		{idsWhere("t", "tags = '{a,b}'"), "jsonb_build_array", "[]"},
		{"select max(tags) from table(t)", "cannot be ordered", "[[[]]]"},
		{idsWhere("bare", "tm > '9:00'"), "COLUMN::time", "[]"},
		{idsWhere("bare", "tm in ('1:00', '2:00', '3:00', '10:30')"), "COLUMN::time", "[]"},
		{idsWhere("bare", "tm::time > '9:00'"), "[[2]]", "[[2]]"},
		{idsWhere("bare", "tm > '10:00'"), "[[2]]", "[[2]]"},
		{"select id from table(bare) order by iv", "COLUMN::interval", "[[2] [1]]"},
		{"select id from table(bare) order by iv::interval", "[[1] [2]]", "[[1] [2]]"},
		{idsWhere("bare", "due = '2026-1-31'"), "Write a constant as '2026-01-31'", "[]"},
		{idsWhere("bare", "due <> 'unknown' and due >= '2026-02'"), "[[2]]", "[[2]]"},
		{idsWhere("bare", "tags <> '{}'"), "cardinality(COLUMN) = 0", "[[1] [2]]"},

		{idsWhere("t", "qty / 2 = 3"), quotient, "[[2]]"},
		{idsWhere("t", "coalesce(qty + big, 0) / 4 = 3"), quotient, "[[2]]"},
		{idsWhere("bare", "qty / 2 = 3"), quotient, "[[2]]"},
		{"select sum(qty) / count(qty) from table(t)", quotient, "[[6.5]]"},
		{"select max(n) / 2 from (select qty as n from table(t)) t", quotient, "[[3.5]]"},
		{idsWhere("t", "qty::bigint / 2 = 3"), "[[1] [2]]", "[[1] [2]]"},
		{idsWhere("t", "qty::numeric / 2 = 3 and qty / 2.0 = 3"), "[[2]]", "[[2]]"},
		{idsWhere("t", "qty * 2 / 2 = 7"), "[[1]]", "[[1]]"},
		{idsWhere("t", "price / 2 = 3 and weight / 2 = 3"), "[[2]]", "[[2]]"},
		{idsWhere("bare", "price / qty > 1"), "[[1] [2]]", "[[1] [2]]"},
		{"select sum(big) / count(big), sum(price) / 2, avg(qty) / 2 from table(t)", "[[6.5 6.5 3.25]]", "[[6.5 6.5 3.25]]"},
		{"select max(n) / 2 from (select price as n from table(t)) t", "[[3.5]]", "[[3.5]]"},

		{idsWhere("t", "tags[1] = 'b'"), subscript, "[[2]]"},
		{idsWhere("bare", "tags[0] = 'a'"), subscript, "[[2]]"},
		{"select (array_agg(id order by id))[1] from table(t)", subscript, "[[2]]"},
		{idsWhere("t", "tags->0 = 'a' and tags->>1 = 'b'"), "[[2]]", "[[2]]"},
		{idsWhere("t", "doc[0][0] = 3"), "[[2]]", "[[2]]"},

		{idsWhere("t", "length(raw) = 2 and octet_length(raw) = 2"), "[[1]]", "[]"},
		{idsWhere("t", "raw = 'ab'"), "[[1]]", "[]"},
		{idsWhere("t", "substr(raw, 1, 1) = 'a'"), "COLUMN::text", "[]"},
		{idsWhere("t", "raw like 'a%'"), "COLUMN::text", "[]"},
		{idsWhere("t", "length(raw::text) = 4"), "[[2]]", "[[2]]"},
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
