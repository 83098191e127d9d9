package query_test

import (
	"strings"
	"testing"
)

// noted is a statement, its rows, and a part of its only note; "" for no note.
type noted struct{ statement, rows, note string }

func (m mill) answers(cases ...noted) {
	m.t.Helper()
	for _, c := range cases {
		notes := m.is(c.statement, c.rows, "").Notes
		if c.note == "" && len(notes) > 0 || c.note != "" && (len(notes) != 1 || !strings.Contains(notes[0], c.note)) {
			m.t.Errorf("%s\nhas the notes %q, want %q", c.statement, notes, c.note)
		}
	}
}

func (m mill) refuses(statement, reason string) {
	m.t.Helper()
	if _, err := m.try(m.t.Context(), statement); err == nil || !strings.Contains(err.Error(), reason) {
		m.t.Errorf("%.100s: %v, want %s", statement, err, reason)
	}
}

func TestACastThatCutsNanosecondsHasANote(t *testing.T) {
	m := start(t)
	m.write("t", `{"at":"2026-06-15T10:00:00.000000001Z"}`, `{"at":"2026-06-15T10:00:00.000000002Z"}`)
	m.answers(
		noted{"select count(distinct at), count(distinct at::date) from t", "[[2 1]]", ""},
		noted{"select count(distinct at::timestamptz) from t", "[[1]]", "cut to microseconds"},
		noted{"select max(at) - min(at) from t", "[[00:00:00]]", "cut to microseconds"},
	)
}

// ProtobufConverter, and JsonConverter without schemas, write Debezium's dates and timestamps as such numbers.
func TestANumberOfAnotherUnitIsNoTime(t *testing.T) {
	m := start(t)
	m.write("t", `{"days":20454,"seconds":1767225600,"millis":1767225600000,"micros":1767225600000001,"nanos":1767225600000000001,`+
		`"early":-2733,"earlymicros":-236131200000000}`)
	uses := []string{"# > date '2025-01-01'", "date '2025-01-01' < #", "# > '2025-01-01'", "# in ('2026-01-01', '2027-01-01')",
		"# between '2025-01-01' and now()", "#::date", "#::timestamptz", "#::time", "date(#)", "extract(year from #)", "date_trunc('day', #)",
		"date_bin('1 hour', #)", "age(#)", "to_char(#, 'YYYY')", "# at time zone 'UTC'", "now() - #", "# + interval '1 day'", "greatest(#, now())"}
	for _, use := range uses {
		statement := func(field string) string { return "select " + strings.Replace(use, "#", field, 1) + " from t" }
		for _, field := range []string{"days", "seconds", "micros", "nanos", "early", "earlymicros"} {
			m.refuses(statement(field), "its unit is unknown")
		}
		if _, err := m.try(t.Context(), statement("millis")); err != nil {
			t.Errorf("%s: %v", use, err)
		}
	}
	m.refuses("select count(*) from t where rowtime > 2099-12-24", "A date needs quotes")
	m.answers(noted{"select date '1970-01-01' + days = '2026-01-01', to_timestamp(seconds) = '2026-01-01', " +
		"from_unixtime(micros / 1000) = '2026-01-01 00:00:00.000001Z', to_char(days, 'FM99999') from t", "[[true true true 20454]]", ""})
}

func TestNumbersAndTimesAreOrderedAsSuch(t *testing.T) {
	m := start(t)
	m.write("temps", "7=9", "07=100", "x=25.5", "10=-3")
	m.write("t",
		`{"id":1,"sent":"2026-12-24T10:00:00+01:00","got":"2026-12-24T09:00:05Z","n":"9","us":"12/24/2025","due":"soon","epoch":1798102800}`,
		`{"id":2,"sent":"2026-12-24T09:30:00Z","got":"2026-12-24T09:30:00.250Z","n":"10","us":"01/05/2026","due":"2026-12-24","epoch":0}`)
	const seconds = "to_timestamp(n) reads seconds"
	m.answers(
		noted{"select min(value), max(value), max(value::text) from temps", "[[-3 100 9]]", ""},
		noted{"select value from temps order by value desc", "[[100] [25.5] [9] [-3]]", ""},
		noted{"select count(*) from temps where value between '9' and '30'", "[[2]]", ""},
		noted{"select value from temps where key = '7'", "[[9]]", ""},
		noted{"select key from temps order by key, value", "[[7] [07] [10] [x]]", "only some of the texts are numbers"},
		noted{"select count(*) from temps where key < '8'", "[[2]]", "only some of the texts are numbers"},
		noted{"select count(*) from t where got < sent", "[[0]]", ""},
		noted{"select id from t order by sent desc", "[[2] [1]]", ""},
		noted{"select max(sent), max(sent::text) from t", "[[2026-12-24T09:30:00Z 2026-12-24T10:00:00+01:00]]", ""},
		noted{"select greatest(sent, got), got - sent from t limit 1", "[[2026-12-24T09:00:05Z 00:00:05]]", ""},
		noted{"select id from t where sent is not distinct from '2026-12-24 09:00'", "[[1]]", "read as UTC"},
		noted{"select count(distinct case id when 1 then sent else '2026-12-24 09:00' end) from t", "[[2]]", ""},
		noted{"select distinct case id when 1 then n else 9 end from t", "[[9] [9]]", "count as different values"},
		noted{"select count(distinct case id when 1 then value->>'sent' else rowtime end) from t", "[[2]]", "count as different values"},
		noted{"select count(*) from t a join t b on a.us = b.sent", "[[0]]", "no key in common"},
		noted{"select count(*) from t where us = '2026/01/05'", "[[0]]", "dates that are not ISO 8601"},
		noted{"select count(*) from t where n < value->>'id'", "[[1]]", "::numeric orders them as numbers"},
		noted{"select max(n) from t", "[[9]]", "::numeric orders them as numbers"},
		noted{"select max(us) from t", "[[12/24/2025]]", "dates that are not ISO 8601"},
		noted{"select max(due) from t", "[[soon]]", "only some of the strings are times"},
		noted{"select id from t where due = 'soon' and sent <> ''", "[[1]]", ""},
		noted{"select count(*) from t where sent >= '2026-12'", "[[2]]", "compared by their bytes"},
		noted{"select count(*) from t where us > '2026-01-01'", "[[0]]", "compared by their bytes"},
		noted{"select count(*) from t where sent in ('2026-12-4', 'a', 'b', 'c')", "[[0]]", "compared by their bytes"},
		noted{"select max(from_unixtime(epoch)::date) from t", "[[1970-01-21]]", seconds},
		noted{"select count(*) from t where rowtime > 0 and to_timestamp(epoch) > '2026-01-01'", "[[1]]", ""},
	)
	for _, constant := range []string{"2026-12-4", "2026/12/24", "12/24/2026", "yesterday", "2026-12-24 6:00 PM"} {
		m.refuses("select id from t where '"+constant+"' < sent", "is not a timestamp")
	}
}

// The answers are those of PostgreSQL in the zone UTC.
func TestALocalTimeIsATimestampWithoutAZone(t *testing.T) {
	m := start(t)
	m.write("t", `{"sent":"2025-12-31T23:30:00Z"}`)
	const local = "select count(*) from t where sent at time zone 'Europe/Berlin' "
	m.answers(
		noted{local + "> '2026-01-01 01:00+01'", "[[0]]", ""},
		noted{"select (sent at time zone 'Europe/Berlin')::timestamp from t", "[[2026-01-01T00:30:00]]", ""},
		noted{"select sent::timestamp at time zone 'Europe/Berlin' from t", "[[2025-12-31T22:30:00Z]]", ""},
		noted{local + "= sent", "[[0]]", ""},
		noted{local + "< rowtime - interval '200 years'", "[[0]]", ""},
		noted{local + "between '2026-01-01' and '2026-01-01 01:00'", "[[1]]", ""},
		noted{local + "> date '2026-01-01'", "[[1]]", ""},
		noted{local + "> timestamp '2026-01-01 01:00'", "[[0]]", ""},
		noted{local + "> '2026-01-01 01:00+01' at time zone 'Europe/Berlin'", "[[0]]", ""},
	)
}

// The answers are those of PostgreSQL for a column amount of the type numeric.
func TestADivisionDropsTheRestOnlyOfIntegers(t *testing.T) {
	m := start(t)
	m.write("t", `{"amount":250,"o":{"n":null},"none":null,"paid":true,"day":"2026-01-08"}`)
	const counts = " from (select count(*) as n, max(amount) as most from t) z"
	m.answers(
		noted{"select least(amount, 100) / 8, coalesce(none, 1) / 2, coalesce(o.n, 1) / 2 from t", "[[12.5 0.5 0.5]]", ""},
		noted{"select case when paid then 1 else amount end / 2 from t", "[[0.5]]", ""},
		noted{"select sign(amount) / 2, greatest(1, 0.5) / 2 from t", "[[0.5 0.5]]", ""},
		noted{"select count(*) / least(sum(amount), 10) from t", "[[0.1]]", ""},
		noted{"select sum(amount::bigint) / 4, sum(amount::int) / 4 from t", "[[62.5 62]]", ""},
		noted{"select least(amount + 1, 3) / 2, least(amount::int, 3) / 2 from t group by amount", "[[1.5 1]]", ""},
		noted{"select sum(n) / 2, max(n) / 2, least(max(most), 1) / 2" + counts, "[[0.5 0 0.5]]", ""},
		noted{"select sum(case when amount > 1 then 1 else 0 end) / 2, coalesce(count(*), 0) / 2 from t", "[[0 0]]", ""},
		noted{"select coalesce(day::date - date '2026-01-01', 0) / 2, least(length(day), 11) / 4 from t", "[[3 2]]", ""},
	)
}

// The answers without a note are those of PostgreSQL.
func TestIntervalsAndZonesDifferFromPostgreSQLOnlyWithANote(t *testing.T) {
	m := start(t)
	m.write("t", `{"b":"2026-07-01","e":"2026-07-01T20:00:00Z"}`, `{"b":"2026-07-01","e":"2026-07-02T16:00:00Z"}`)
	const summer = "have summer time here"
	m.answers(
		noted{"select extract(hour from interval '36 hours')", "[[36]]", ""},
		noted{"select date_part('day', interval '1 day' - interval '1 hour')", "[[1]]", ""},
		noted{"select extract(day from interval '36 hours' + interval '1 hour')", "[[0]]", ""},
		noted{"select extract(day from interval '13 hours' * 2)", "[[0]]", ""},
		noted{"select extract(hour from d) from (select sum(e - b) as d from t) z", "[[36]]", ""},
		noted{"select extract(epoch from sum(e - b)) / 3600, extract(day from max(e - b)) from t", "[[60 1]]", ""},
		noted{"select extract(day from -interval '1.5 weeks'), extract(day from interval '1.5 months')", "[[-10 15]]", ""},
		noted{"select interval '1.1 years', interval '1.5 years'", "[[1 year 1 mon 1 year 6 mons]]", ""},
		noted{"select count(*) from t where e::time + interval '6 hours' < time '05:00'", "[[1]]", ""},
		noted{"select time '01:00' - interval '2 hours', interval '2 hours' + time '23:00'", "[[23:00:00 01:00:00]]", ""},
		noted{"select time '01:00' - time '02:00', time '01:00' - '02:00'", "[[-01:00:00 -01:00:00]]", ""},
		noted{"select extract(epoch from sum(e::time) + interval '1 hour') / 3600 from t", "[[37]]", ""},
		noted{"select (max(e)::date - '2026-06-01') / 7 from t", "[[4]]", ""},
		noted{"select max(e) at time zone 'CET' from t", "[[2026-07-02T18:00:00]]", summer},
		noted{"select date_trunc('day', max(e), 'EET') from t", "[[2026-07-01T21:00:00Z]]", summer},
	)
	m.refuses("select now() at time zone ''", "knows no time zone")
	m.refuses("select substring(e from '20') from t", "regexp_replace takes a pattern")
}

// The answers are those of PostgreSQL.
func TestAConstantInQuotesTakesTheTypeOfItsUse(t *testing.T) {
	m := start(t)
	m.write("t", `{"n":7,"none":null,"e":"2026-07-01T20:00:00Z"}`)
	m.answers(
		noted{"select 7 / '2', '7' / 2, (7 + '1') / 3, mod('7', 4) / 2, greatest(1, '7') / 2", "[[3 3 2 1 3]]", ""},
		noted{"select 7.0 / '2', abs('7') / 2, '7'::numeric / 2, greatest(1.0, '7') / 2", "[[3.5 3.5 3.5 3.5]]", ""},
		noted{"select n / '2', coalesce(none, '7') / 2, (value->>'n') / '2' from t", "[[3.5 3.5 3.5]]", ""},
		noted{"select count(*) / '2' from t", "[[0]]", ""},
		noted{"select count(*) from t where e::date = '2026-07-01T20:00:00Z'", "[[1]]", ""},
		noted{"select count(*) from t where '2026-07-01 10:00' <= date(e)", "[[1]]", ""},
		noted{"select count(*) from t where e::date in ('2026-07-05', '2026-07-01 00:00+02')", "[[1]]", ""},
		noted{"select date '2026-07-02' - '2026-07-01 10:00'", "[[1]]", ""},
		noted{"select e::date = '2026-07-01 00:00', e::date < timestamptz '2026-07-01 10:00+02' from t", "[[true true]]", ""},
		noted{"select ('2026-07-08' - e::date) / 2 from t", "[[3]]", ""},
		noted{"select date '2026-07-01T23:30:00-05:00'", "[[2026-07-01]]", ""},
		noted{"select timestamp '2026-07-01 10:00+02'", "[[2026-07-01T10:00:00Z]]", ""},
		noted{"select timestamp without time zone '2026-07-01 10:00+02'", "[[2026-07-01T10:00:00Z]]", ""},
		noted{"select timestamp with time zone '2026-07-01 10:00+02'", "[[2026-07-01T08:00:00Z]]", ""},
		noted{"select interval '1.5' second, interval '2.0' day", "[[00:00:01.5 2 days]]", ""},
	)
	m.refuses("select interval '1.5' day", "takes a whole number")
	m.refuses("select interval '90 minutes' hour", "takes a whole number")
}

func TestTheTypeOfJSONNullIsNull(t *testing.T) {
	m := start(t)
	m.write("t", `{"n":null,"l":[null]}`, `{"l":[1]}`)
	m.answers(
		noted{"select jsonb_typeof(n), jsonb_typeof(l[0]), jsonb_typeof(value->>'n') from t", "[[null null ] [ number ]]", ""},
		noted{"select jsonb_typeof(x) from t, unnest(l) as x", "[[null] [number]]", ""},
		noted{"select count(n), count(*) from t where n is null group by n", "[[0 2]]", ""},
	)
}

func TestHalvesOfSurrogatePairsStayApart(t *testing.T) {
	m := start(t)
	m.write("t", `{"s":"M\udcfcller"}`, `{"s":"M\udcf6ller"}`, `{"s":"M\uDCF6ller"}`, `{"s":"\ud83d\ude00"}`)
	m.answers(noted{"select s, count(*) from t group by s order by s", `[[M\udcf6ller 2] [M\udcfcller 1] [😀 1]]`, ""})
}

func TestArraysAreNotJoinedAsTexts(t *testing.T) {
	m := start(t)
	m.write("t", `{"tags":[1]}`)
	m.refuses("select tags || tags from t", "does not merge arrays")
	m.refuses(`select value || '{"a":1}' from t`, "does not merge arrays")
	m.answers(noted{"select '[tags] ' || tags from t", "[[[tags] [1]]]", ""},
		noted{"select '[tags] ' || tags::string from t", "[[[tags] [1]]]", ""})
}

func TestDifferentStringsCountAsOneTimeOnlyWithANote(t *testing.T) {
	m := start(t)
	m.write("slots", "2026-01-05 09:00-12:00=a", "2026-01-05 10:00-11:00=b") // both read as 21:00 in UTC
	m.write("days", `7={"day":"2026-01-05"}`, `2026-01-05={"at":"2026-01-05T10:00:00Z"}`, `x={"day":"2026-01-05"}`)
	const merged = "count as one value"
	m.answers(
		noted{"select count(*) from slots group by key", "[[1] [1]]", ""},
		noted{"select count(*) from (select distinct key from slots) s", "[[2]]", ""},
		noted{"select count(distinct key) from slots", "[[2]]", ""},
		noted{"select count(*) from slots a join slots b using (key)", "[[4]]", merged},
		noted{"select count(*) from slots a join slots b on a.key::text = b.key", "[[2]]", ""},
		noted{"select count(*) from table(slots)", "[[2]]", ""},
		noted{"select count(*), count(distinct day) from days where day = '2026-01-05 00:00' group by day", "[[2 1]]", "read as UTC"},
		noted{"select coalesce(day, at::date::text), count(*) from days group by 1", "[[2026-01-05 3]]", ""},
		noted{"select count(distinct coalesce(day::text, key)) from days", "[[1]]", ""},
		noted{"select count(*) from days where key between '0' and '9'", "[[2]]", "compared by their bytes"},
	)
}

func TestANameThatMatchesNothingHasANote(t *testing.T) {
	m := start(t)
	m.write("t", `a={"key":"x","value":9,"address":{"city":"Berlin"},"items":[{"sku":"A"}],"tags":["gift"],"text":"{\"a\":1}","none":null}`)
	m.write("keyless", `{"n":1}`)
	m.answers(
		noted{"select count(*) from t where key = 'x'", "[[0]]", "write it as value.key"},
		noted{"select * from t where key = 'x'", "[]", "write it as value.key"},
		noted{"select length(value) > 9 from t", "[[true]]", "write it as value.value"},
		noted{"select key, value.key, value->>'value', address.city, tags[0], none from t", "[[a x 9 Berlin gift ]]", ""},
		noted{"select * from t", "*", ""},
		noted{"select address.cty from t", "[[]]", "address.cty: none of the rows"},
		noted{"select address.cty.name from t", "[[]]", "address.cty: none of the rows"},
		noted{"select address->>'cty' from t", "[[]]", "none of the rows"},
		noted{"select tags[1] from t", "[[]]", "none of the rows"},
		noted{"select none.a from t", "[[]]", "none of the rows"},
		noted{"select adress.city from t", "[[]]", `has a field "adress"`},
		noted{"select headers.sorce from t", "[[]]", `has a header "sorce"`},
		noted{"select sum(items.price) from t", "[[]]", "an array has no fields"},
		noted{"select text.a from t", "[[]]", "::json"},
		noted{"select count(*) from t where tags = 'gift'", "[[0]]", "never equals a string"},
		noted{`select count(*) from t where tags = '["gift"]'`, "[[1]]", ""},
		noted{"select count(*) from t where address > 'a'", "[[1]]", "ordered by their text"},
		noted{"select count(*) from keyless where key = 'a'", "[[0]]", "has a key"},
	)
}

func TestATimeWithoutAZoneIsSaidToBeUTC(t *testing.T) {
	m := start(t)
	m.write("t", `{"day":"2026-12-24","sent":"2026-12-24T10:00:00+01:00"}`)
	const count, none, one = "select count(*) from t where ", "[[0]]", "[[1]]"
	m.answers(
		noted{count + "rowtime >= '2999-01-04 14:38'", none, "'2999-01-04 14:38' has no time zone, so it was read as UTC"},
		noted{count + "'2999-01-04' < t.rowtime", none, "read as UTC"},
		noted{count + "rowtime between timestamptz '2999-01-04 14:38' and '2999-01-05 00:00Z'", none, "read as UTC"},
		noted{count + "sent = '2026-12-24 09:00'", one, "read as UTC"},
		noted{count + "rowtime >= '2999-01-04 14:38+01'", none, ""},
		noted{count + "rowtime >= '2999-01-04 14:38 UTC'", none, ""},
		noted{count + "sent at time zone 'Europe/Berlin' = '2026-12-24 10:00'", one, ""},
		noted{count + "day = '2026-12-24'", one, ""},
	)
}

func TestTextWithColourCodesIsSearchedAsText(t *testing.T) {
	m := start(t)
	m.write("logs", "\x1b[31mERROR\x1b[0m payment declined", "\x1b[32mINFO\x1b[0m payment accepted")
	m.answers(noted{"select count(*) from logs where value like '%declined%'", "[[1]]", ""})
}
