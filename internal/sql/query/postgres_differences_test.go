package query_test

import (
	"strings"
	"testing"
)

// Each of these statements has a result with a note, unless the query is strict.
func TestAStrictQueryRefusesWhatPostgreSQLPrintsOrConvertsOtherwise(t *testing.T) {
	m := start(t)
	m.writeTypedTable()
	m.write("b", `1={"schema":{"type":"struct","fields":[{"field":"bits","type":"bytes","name":"io.debezium.data.Bits"}]},"payload":{"bits":"BQ=="}}`)
	m.write("d", `1={"schema":{"type":"struct","fields":[{"field":"us","type":"int64","name":"io.debezium.time.MicroDuration"},`+
		`{"field":"month","type":"int64","name":"io.debezium.time.MicroDuration"}]},"payload":{"us":90123000000,"month":2629800000000}}`)
	of := func(expr string) string { return "select " + expr + " from table(t) where id = 2" }
	const offset = "lacks the offset"
	for statement, reason := range map[string]string{
		"select bits = '101' from table(b)":               "a bit string",
		"select bits::text from table(b)":                 "a bit string",
		of("tz > '9:00'"):                                 offset,
		of("extract(hour from tz)"):                       offset,
		of("tz + interval '1 hour'"):                      offset,
		of("count(distinct tz)"):                          offset,
		of("extract(day from us)"):                        "24 hours of an interval",
		"select extract(minute from month) from table(d)": "24 hours of an interval",
		of("rowtime at time zone 'CET'"):                  "summer time",
		of("date_trunc('day', rowtime, 'WET')"):           "summer time",
		of("us::varchar"):                                 "COLUMN::interval::text",
	} {
		m.Strict = false
		if result, err := m.try(t.Context(), statement); err != nil || !strings.Contains(strings.Join(result.Notes, " "), reason) {
			t.Errorf("%s: got %+v and %v, want the note %s", statement, result, err, reason)
		}
		m.Strict = true
		if got := m.outcome(statement); !strings.Contains(got, reason) {
			t.Errorf("%s, strict: got %s, want %s", statement, got, reason)
		}
	}
	for statement, want := range map[string]string{
		of("until::text, left(until, 13), until like '2026-01-31 %'"):                                   "[[2026-01-31 00:00:00 2026-01-31 00 true]]",
		of("until::timestamptz || '', length(tm), concat(iv, id = 2)"):                                  "[[2026-01-31 00:00:00+00 8 10 dayst]]",
		of("string_agg(until, ',')"):                                                                    "[[2026-01-31 00:00:00]]",
		of("tags::text, doc::text, (interval '36 hours')::text"):                                        "[[{a,b} [[3]] 36:00:00]]",
		"select due::text from table(t) where id = 1":                                                   "[[infinity]]",
		of("extract(day from iv + interval '36 hours'), extract(minute from iv - interval '1 minute')"): "[[10 -1]]",
		of("until at time zone 'Asia/Tokyo', (until at time zone 'UTC') at time zone 'Asia/Tokyo'"):     "[[2026-01-30T15:00:00Z 2026-01-31T09:00:00]]",
		of("due::date - '2026-01-01 10:00'"):                                                            "[[30]]",
		of("until::string, tags::string"):                                                               `[[2026-01-31T00:00:00.000000Z ["a","b"]]]`,
		of("to_char(until, 'YYYY-MM-DD HH24:MI:SS'), due::text"):                                        "[[2026-01-31 00:00:00 2026-01-31]]",
		of("tm::time::text, iv::interval || '', tz::time > '9:00'"):                                     "[[10:30:00 10 days true]]",
		of("until::timestamptz at time zone 'Asia/Tokyo'"):                                              "[[2026-01-31T09:00:00]]",
		of("extract(epoch from us), extract(day from iv)"):                                              "[[864000 10]]",
		of("until > now() at time zone 'UTC' - interval '7 days'"):                                      "[[false]]",
		of("date_trunc('day', now() at time zone 'utc') > until"):                                       "[[true]]",
		of("(until::timestamptz at time zone 'UTC')::timestamp"):                                        "[[2026-01-31T00:00:00]]",
		of("until::timestamptz at time zone 'UTC' at time zone 'Asia/Tokyo'"):                           "[[2026-01-30T15:00:00Z]]",
		of("until::timestamp < now() at time zone 'Asia/Tokyo'"):                                        "[[true]]",
		of("until::timestamptz at time zone 'Asia/Tokyo' < now() at time zone 'Asia/Tokyo'"):            "[[true]]",
		"select extract(minute from us), extract(second from us), us::interval::string from table(d)":   "[[2 3 1 day 01:02:03]]",
		`select bits = '\x05', bits::string from table(b)`:                                              `[[true \x05]]`,
		"select tm::text from table(bare) where value like '%7.5%'":                                     "[[09:00:00.000000]]",
	} {
		if got := m.outcome(statement); got != want {
			t.Errorf("%s, strict: got %s, want %s", statement, got, want)
		}
	}
}

func TestObjectsAreEqualAsInJsonb(t *testing.T) {
	m := start(t)
	m.write("t", `{"id":1,"o":{"a":1,"b":[{"x":"é","y":100}]}}`, `{"id":2,"o":{ "b" : [ {"y":1e2, "x":"\u00e9"} ], "a":0, "a":1.0 }}`,
		`{"id":3,"o":{"a":10,"b":[{"x":"é","y":100}]}}`, `{"id":4,"o":[1,2]}`, `{"id":5,"o":[2,1]}`, `{"id":6,"o":{}}`)
	for statement, want := range map[string]string{
		`select id from t where o = '{"b":[{"y":100,"x":"é"}],"a":1}'`:                     "[[1] [2]]",
		"select count(distinct o) from t":                                                  "[[5]]",
		"select a.id, b.id from t a join t b on a.o = b.o and a.id < b.id":                 "[[1 2]]",
		"select max(n) from (select count(*) over (partition by o) as n from t) t":         "[[2]]",
		`select id from t where id < 3 and array_contains(o.b, '{"y":100,"x":"é"}'::json)`: "[[1] [2]]",
		"select id from t where o = '{'":                                                   "[]",
	} {
		if got := m.outcome(statement); got != want {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
}

func TestKeysElementsAndInnerColumnsHaveTheirDeclaredTypes(t *testing.T) {
	m := start(t)
	const (
		date = `"type":"int32","name":"io.debezium.time.Date"`
		key  = `{"schema":{"type":"struct","fields":[{"field":"day",` + date + `}]},"payload":{"day":2146033979}}`
		row  = `{"schema":{"type":"struct","fields":[{"field":"days","type":"array","items":{` + date + `}},` +
			`{"field":"o","type":"struct","fields":[{"field":"raw","type":"bytes"}]},` +
			`{"field":"items","type":"array","items":{"type":"struct","fields":[{"field":"raw","type":"bytes"}]}}]},` +
			`"payload":{"days":[2146033979],"o":{"raw":"YWI="},"items":[{"raw":"YWI="}]}}`
	)
	m.write("t", key+"="+row)
	m.write("bare", `{"schema":{`+date+`},"payload":2146033979}={"schema":{`+date+`},"payload":2146033979}`)
	m.Strict = true
	for _, statement := range []string{
		"select key.day = 'infinity' from table(t)",
		"select key = 'infinity' and value = 'infinity' from table(bare)",
		"select days->0 = 'infinity' and 'infinity' = any(days) and array_contains(days, 'infinity') from table(t)",
		"select exists (select 1 from unnest(t.days) as d where d = 'infinity') from table(t)",
		"select d = 'infinity' from table(t), unnest(days) as d",
		"select length(item.raw) = 2 and length(items->0->'raw') = 2 from table(t), unnest(items) as item",
		"select length(s.o.raw) = 2 from (select o from table(t)) s",
		"select length(v.o.raw) = 2 from (select coalesce(value, value) as v from table(t)) s",
		"select distinct length(s.o.raw) = 2 from (select o from table(t) union all select items->0 from table(t)) s",
	} {
		if got := m.outcome(statement); got != "[[true]]" {
			t.Errorf("%s: got %s", statement, got)
		}
	}
}

func TestARowMayLackTheKeysOfAJsonOrAMap(t *testing.T) {
	m := start(t)
	const mapOf = `"type":"map","keys":{"type":"string"},"values":`
	row := func(key, field string) string {
		return strings.NewReplacer("KEY", key, "FIELD", field).Replace(`KEY={"schema":{"type":"struct","fields":[` +
			`{"field":"doc","type":"string","name":"io.debezium.data.Json"},{"field":"m",` + mapOf + `{"type":"int32"}},` +
			`{"field":"ms","type":"array","items":{` + mapOf + `{"type":"int32"}}},` +
			`{"field":"byName",` + mapOf + `{"type":"struct","fields":[{"field":"FIELD","type":"int32"}]}}]},` +
			`"payload":{"doc":"{\"KEY\":{\"z\":1}}","m":{"KEY":1},"ms":[{"KEY":1}],"byName":{"a":{"FIELD":1}}}}`)
	}
	m.write("t", row("k1", "st"), row("k2", "state"))
	m.Strict = true
	for statement, want := range map[string]string{
		"select count(doc->'k1'), count(doc->'k1'->>'z') from table(t)":                 "[[1 1]]",
		"select count(coalesce(doc, '{}'::jsonb)->'k1') from table(t)":                  "[[1]]",
		"select count(s.doc->'k1'), count(s.m.k1) from (select doc, m from table(t)) s": "[[1 1]]",
		"select count(m->'k1'), count(ms->0->'k1') from table(t)":                       "[[1 1]]",
		"select count(byName.a.st) from table(t)":                                       "has no column",
	} {
		if got := m.outcome(statement); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
}

func TestAJoinOfADateWithACountOfDaysFails(t *testing.T) {
	m := start(t)
	m.writeTypedTable()
	m.write("days", `20484={"n":20484}`)
	for _, on := range []string{"d.n = t.due", "d.n = t.due::date", "d.key = t.due", "d.key = t.due::date", "d.value->>'n' = t.due"} {
		m.refuses("select t.id from table(t) t join table(days) d on t.id = 2 and "+on, "its unit is unknown")
	}
}
