package plan

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// conformance/sql compares with PostgreSQL what both have. The tests here are about what records add.

var example = Record{Partition: 2, Offset: 17, Timestamp: 1_767_225_600_250, Key: Datum{Bytes: []byte("4711")},
	Headers: []record.RecordHeader{{Key: []byte("trace"), Value: []byte("old")}, {Key: []byte("trace"), Value: []byte("42")}, {Key: []byte("none")}},
	Value: Datum{Bytes: []byte(`{"orderId": 4711, "total": 10, "price": 19.90, "huge": 123456789012345678901234567890, "float": 1e2, "key": "inner",
		"name": "A\u0064a", "Name": "other", "digits": "7", "at": "2026-01-01T09:00:00+01:00", "ms": 1767225600000, "t\u0061g": 1,
		"after": {"id": 7, "items": [{"sku": "a"}, {"sku": "b"}]}, "tags": ["x", 3]}`)}}

func resolve(text string) (*Plan, error) {
	s, err := syntax.Parse(text)
	if err != nil {
		return nil, err
	}
	return Resolve(s, func(syntax.Table) (*Shape, error) {
		shape := new(Shape)
		shape.Add(&example)
		shape.Infer(nil)
		return shape, nil
	}, time.UnixMilli(example.Timestamp+1000))
}

func compute(expr string, r *Record) (string, error) {
	p, err := resolve("select " + expr + " from shop.orders")
	if err != nil {
		return "", err
	}
	row := make([]Value, p.Width)
	if err := p.Sources[0].Fill(row, r); err != nil {
		return "", err
	}
	v, err := p.Outputs[0](row)
	return string(v.AppendJSON(nil)), err
}

func TestExpressionsOfARecord(t *testing.T) {
	for expr, want := range map[string]string{
		"orderid": "4711", `"orderid"`: "null", "orders.value.ORDERID": "4711", "name": `"Ada"`, "Name": `"other"`, "tag": "1", "missing.a[0]": "null",
		"key": `"4711"`, "value.key": `"inner"`, "key = 4711": "true", "key = orderId": "true", "key + 1": "4712",
		"price": "19.90", "price * 3": "59.70", "huge + 1": "123456789012345678901234567891", "float / 8": "12.5", "total / 4": "2.5", "rowoffset / 4": "4",
		"9223372036854775807 + 1": "9223372036854775808", "digits::int + 1": "8", "value->>'digits' > 6": "true",
		"after.id": "7", "after->items[1]->sku": `"b"`, "after.items[-2]": `{"sku":"a"}`, "after.items[2]": "null", "array_contains(tags, 3)": "true",
		"headers.trace": `"42"`, "headers['trace'] > 5": "true", "headers.none": "null", "headers": `{"trace":"old","trace":"42","none":null}`,
		"rowtime": `"2026-01-01T00:00:00.25Z"`, "ts": `"2026-01-01T00:00:00.25Z"`, "rowpartition": "2", "rowtime::bigint": "1767225600250",
		"rowtime > 1767225600000": "true", "rowtime - ms": `"00:00:00.25"`, "at - rowtime": `"07:59:59.75"`, "now() - '1s' = rowtime": "true",
		"at = '2026-01-01 08:00'": "true", "at < '2026-01-01 08:30'": "true", "ms = '2026-01-01'": "true", "from_unixtime(ms)::date": `"2026-01-01"`,
		"to_jsonb(rowtime)": `"2026-01-01T00:00:00.25+00:00"`, "jsonb_build_object('a', rowtime::timestamp)": `{"a":"2026-01-01T00:00:00.25"}`,
		"date_bin('1h', at)": `"2026-01-01T08:00:00Z"`, "value like '%Id%'": "true", "orderId like '47%'": "true",
	} {
		if got, err := compute(expr, &example); got != want || err != nil {
			t.Errorf("%s is %s, %v; want %s", expr, got, err, want)
		}
	}
}

// The answers are PostgreSQL's for columns of the type double precision.
func TestNaNAndTheInfinities(t *testing.T) {
	r := Record{Value: Datum{Bytes: fmt.Appendf(nil, `{"nan":%s,"inf":%s,"neg":%s,"o":{"x":[%[1]s]},"word":"NaN","zero":-0.0,"cents":0.10}`,
		AppendFloat(nil, math.NaN(), 64), AppendFloat(nil, math.Inf(1), 32), AppendFloat(nil, math.Inf(-1), 64))}}
	for expr, want := range map[string]string{
		"nan": `"NaN"`, "neg": `"-Infinity"`, "nan is null": "false", "nan > inf": "true", "inf > 1e308": "true", "nan = nan": "true",
		"nan = 'NaN'": "true", "neg = '-infinity'::float": "true", "word::float = nan": "true", "jsonb_typeof(word)": `"string"`,
		"inf + 1": `"Infinity"`, "inf + neg": `"NaN"`, "1 / inf": "0", "nan / 0": `"NaN"`, "-inf": `"-Infinity"`, "abs(neg)": `"Infinity"`,
		"round(nan)": `"NaN"`, "floor(inf)": `"Infinity"`, "sqrt(inf)": `"Infinity"`, "exp(neg)": "0", "nan::numeric(5, 2)": `"NaN"`,
		"o": `{"x":["NaN"]}`, "o.x[0] > 1": "true", "o->>'x'": `"[\"NaN\"]"`, "o.x->>0": `"NaN"`, "o like '%NaN%'": "true",
		"zero": "-0.0", "zero::float": "-0", "zero::numeric": "0.0", "zero = 0": "true", "zero + cents + 0.2": "0.30",
		"inf::int": "out of range", "sqrt(neg)": "out of range", "1e308 * 10": "out of range", "inf::numeric(5, 2)": "out of range",
	} {
		if got, err := compute(expr, &r); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s is %s, %v; want %s", expr, got, err, want)
		}
	}
}

func TestNanosecondsCountInComparisons(t *testing.T) {
	r := Record{Value: Datum{Bytes: []byte(`{"at":"2026-06-15T10:00:00.000000002Z","whole":"2026-06-15T10:00:00.000000Z"}`)}}
	for _, expr := range []string{"at = '2026-06-15 10:00:00.000000002'", "at > '2026-06-15T10:00:00.000000001Z'", "at > '2026-06-15 10:00'",
		"at > timestamptz '2026-06-15 10:00'", "timestamptz '2026-06-15 10:00' < at", "at > whole", "whole::timestamptz < at",
		"whole::timestamptz < '2026-06-15T10:00:00.000000001Z'", "at not in ('2026-06-15 10:00', '2026-06-15T10:00:00.000000003Z')"} {
		if got, err := compute(expr, &r); got != "true" {
			t.Errorf("%s is %s, %v", expr, got, err)
		}
	}
}

func TestErrorsNameTheirCause(t *testing.T) {
	for expr, want := range map[string]string{
		"digits = 7":                           "column 8: text cannot be compared with integer",
		"digits + 1":                           "::numeric makes it one",
		"name < now()":                         `the string "Ada" is not a timestamp`,
		"rowtime - 1000":                       "column 8: there is no operator timestamptz - integer",
		"current_user":                         "current_user is a function that topics lack; a field of that name needs double quotes",
		"SESSION_USER = name":                  "SESSION_USER is a function that topics lack",
		"lowr(name)":                           "column 8: there is no function lowr; did you mean lower?",
		"name::varchar(3)":                     "only numeric takes a precision",
		"to_char(price, '999PR')":              "cannot write a number as",
		"lpad(name, 1e9)":                      "longer than 16 MiB",
		"to_char(at, 'DDTH')":                  `no field at "TH"`,
		"regexp_replace(name, 'a', '', 'x')":   "there are g for all matches",
		"1 = any(name)":                        "1 = any(name): text is not an array",
		"x.*":                                  "x.* names no topic",
		"rowtime + interval '9000 years'":      "the time is out of range",
		"huge" + strings.Repeat(" * huge", 40): "the number is out of range",
		strings.Repeat("replace(", 9) + "name" + strings.Repeat(", 'a', 'aaaaaaaaaa')", 9): "longer than 16 MiB",
	} {
		if _, err := compute(expr, &example); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s: %v, want %s", expr, err, want)
		}
	}
}

func TestValuesWithoutFields(t *testing.T) {
	for _, c := range []struct {
		value      Datum
		field, all string
	}{
		{Datum{}, "null", "null"},
		{Datum{Bytes: []byte("[INFO] a")}, "null", `"[INFO] a"`},
		{Datum{Bytes: []byte("\ufeff {\"a\": 1}\r\n")}, "1", `{"a":1}`},
		{Datum{Bytes: []byte(`{"a": 1, "b"`)}, errBroken.Error(), `"{\"a\": 1, \"b\""`},
		{Datum{Bytes: []byte(`{"a": 1}{"a": 2}`)}, errBroken.Error(), `"{\"a\": 1}{\"a\": 2}"`},
		{Datum{Bytes: []byte("12"), Form: Guessed}, errBinary.Error(), "12"},
		{Datum{Bytes: []byte{0, 255}, Form: Binary}, errBinary.Error(), `"\\x00ff"`},
		{Datum{Bytes: []byte(`"a"`), Form: Schema}, "null", `"a"`},
	} {
		for expr, want := range map[string]string{"a": c.field, "value": c.all} {
			got, err := compute(expr, &Record{Value: c.value})
			if err != nil {
				got = err.Error()
			}
			if got != want {
				t.Errorf("%s of %q is %s, want %s", expr, c.value.Bytes, got, want)
			}
		}
	}
}

func TestBounds(t *testing.T) {
	const end = Unbounded
	for where, want := range map[string][2]Span{
		"rowoffset > 5 and 9 >= rowoffset and a": {{6, 9}, {0, end}},
		"rowoffset between 1.5 and 3.5":          {{2, 3}, {0, end}},
		"rowoffset > 5 or a":                     {{0, end}, {0, end}},
		"rowoffset > total":                      {{0, end}, {0, end}},
		"ts >= now() - interval '1 hour'":        {{0, end}, {example.Timestamp + 1000 - 3600_000, end}},
		"rowtime < 2e11 and at > now()":          {{0, end}, {0, 2e11 - 1}},
	} {
		p, err := resolve("select 1 from t where " + where)
		if err != nil {
			t.Fatal(err)
		}
		if b := p.Sources[0].Bounds; [2]Span{b.Offset, b.Time} != want {
			t.Errorf("%s: offsets %v, times %v; want %v", where, b.Offset, b.Time, want)
		}
	}
}

func TestAFilterAllocatesNothing(t *testing.T) {
	p, err := resolve("select 1 from t where orderId = 4711 and price * 2 > 10.5 and after.id in (1, 7)" +
		" and at > '2026-01-01' and key like '4%' and key > '5'" +
		" and at > local and ip > '10.0' and at = at and after->>'id' = 7 and greatest(at, local) = at")
	if err != nil {
		t.Fatal(err)
	}
	r, row := example, make([]Value, p.Width)
	r.Value.Bytes = []byte(`{"orderId": 4711, "price": 19.90, "after": {"id": 7}, "at": "2026-01-01T09:00:00Z",
		"local": "2026-01-01 09:30:00+01", "ip": "10.0.0.1"}`)
	if n := testing.AllocsPerRun(100, func() {
		filled := p.Sources[0].Fill(row, &r)
		if holds, err := p.Sources[0].Filter.Holds(row); !holds || err != nil || filled != nil {
			t.Fatal(holds, err, filled)
		}
	}); n > 0 {
		t.Errorf("%v allocations for a record", n)
	}
}

// FuzzStatement holds that a statement prints back to itself, and that no step of its plan panics.
func FuzzStatement(f *testing.F) {
	f.Add("select *, -price::numeric(5, 1) % 2 ^ 3, case name when 'a' then at + interval '1 mon 02:00' end from t where tags[0] ilike '_%' limit 1")
	f.Add("explain select distinct a.name, percentile_cont(.5) within group (order by b.total) filter (where not true) from a full join table(b) on a.key = b.orderId group by 1")
	f.Add("select substr(name, -1, 9), extract(dow from date '2026-01-01' - 1), after->>'id' || ms, sum(float) from t group by 1, 2, 3 having min(huge) in (1e3) order by 4 desc")
	f.Add("with a as (select key k, after from t) select *, i.sku from a full join (select key k from u) b using (k), unnest(after.items) i")
	f.Add(`select to_char(date(at) at time zone 'UTC', 'FMDay "x" IW'), regexp_replace(name, '(a)|', '\1', 'g') from t`)
	f.Add("select 3 <> all(array[1, null])")
	f.Add("select e.x from t left join jsonb_array_elements_text(tags) e(x) on true where at::time > time '08:00' and x = any(tags)")
	f.Add("describe shop.orders")
	f.Add("select session_start('1 hour') over (partition by name order by at) from stream(t) with (event_time = 'at', lateness = '1 day')")
	f.Add("select (regexp_match(a.name, '(a)|(b)', 'i'))[2] from t a left join table(u) for system_time as of a.at - interval '1s' b on a.key = b.key")
	f.Add("select distinct on (a.name) (select total from u where key = a.key), 1 < all (select 2) from t a, t b left join t c on true")
	f.Add("(select 1 from t where exists (select 1 from unnest(t.tags) x) limit 1) union all select 2 union select 3 order by 1")
	f.Add("select lag(total, 2) over w, sum(price) over (order by at range '1 day' preceding) from t window w as (partition by name)")
	f.Add("select grouping(name), string_agg(key, ',' order by at), count(distinct (name, at)), corr(1, 2) from t group by rollup(name)")
	f.Add(`select after @> '{"id": 7}', to_char(price, 'FM9,990.0'), age(at), mode() within group (order by 1) over () from t`)
	f.Fuzz(func(t *testing.T, text string) {
		parts, errParts := syntax.Split(text)
		s, err := syntax.Parse(text)
		if err != nil {
			return
		}
		if errParts != nil || len(parts) != 1 {
			t.Fatalf("%q is split into %q, %v", text, parts, errParts)
		}
		if again, err := syntax.Parse(s.String()); len(s.String()) <= syntax.MaxLength && (err != nil || again.String() != s.String()) {
			t.Fatalf("%q is printed as %q, which is %v, %v", text, s, again, err)
		}
		p, err := resolve(text)
		if err != nil {
			return
		}
		for _, s := range p.Subqueries {
			s.Run = func() (*Result, error) {
				r := new(Result)
				_, _, err := s.Add(r, []Value{integer(1)})
				return r, err
			}
		}
		row := make([]Value, p.Width)
		for _, source := range p.Sources {
			if err := source.Fill(row, &example); err != nil {
				t.Fatal(err)
			}
			source.Filter.Holds(row)
			source.Bounds.Partition(0)
		}
		for _, u := range p.Unnests {
			if array, err := u.Array(row); err == nil {
				u.Each(array, row, func([]Value) error { return nil })
			}
		}
		if p.Where.Holds(row); p.Grouped {
			row = groupOf(p, row)
		}
		p.Having.Holds(row)
		row = append(row, make([]Value, p.WindowWidth-len(row))...)
		for _, w := range p.Windows {
			if w.Fill(row) == nil {
				w.Compute([][]Value{row, slices.Clone(row)}, Budget{func(int) error { return nil }, func() error { return nil }})
			}
		}
		for _, output := range p.Outputs {
			if v, err := output(row); err == nil && !json.Valid(v.AppendJSON(nil)) {
				t.Errorf("%q gives %s, which is no JSON", text, v.AppendJSON(nil))
			} else {
				v.AppendJoinKey(v.AppendKey(nil))
			}
		}
	})
}

// groupOf returns the group that has a row twice.
func groupOf(p *Plan, row []Value) (group []Value) {
	for _, key := range p.Keys {
		v, _ := key(row)
		group = append(group, v)
	}
	for _, a := range p.Aggregates {
		var state State
		if v, err := a.Argument(row); err == nil && v.Kind != Null {
			a.Add(&state, v)
			a.Add(&state, v)
		}
		v, _ := a.Result(&state)
		group = append(group, v)
	}
	return group
}

// FuzzFields compares the reader of JSON with encoding/json.
func FuzzFields(f *testing.F) {
	f.Add(example.Value.Bytes, "name")
	f.Add([]byte(`{"a":-0.5e+3,"a":"\ud83d\ude00\ud83d\/","":[{},[],true,null]} `), "a")
	f.Add([]byte(`{"a":"\ud83d\ude00\/"}`), "a")
	f.Add([]byte("{\"longer than eight\x1f\":01}"), "")
	f.Fuzz(func(t *testing.T, b []byte, field string) {
		plain := []byte(strings.TrimPrefix(string(b), "\ufeff"))
		if _, valid := document(string(b)); valid != json.Valid(plain) && len(b) < maxNesting {
			t.Fatalf("%q is valid: %v", b, valid)
		}
		var members map[string]json.RawMessage
		c := &column{name: name{field, true}}
		err := (&Source{fields: []*column{c}}).split(Datum{Bytes: b})
		if json.Unmarshal(plain, &members) != nil || !utf8.Valid(b) || len(b) >= maxNesting {
			return
		}
		if err != nil || c.json != string(members[field]) {
			t.Fatalf("%q of %q is %q, %v; want %q", field, b, c.json, err, members[field])
		}
		var want any
		switch v := fromJSON(c.json); {
		case json.Unmarshal(members[field], &want) != nil, want == nil, v.Kind == JSON:
		case strings.Contains(v.s, `\ud`) && strings.Contains(fmt.Sprint(want), "\ufffd"): // half a surrogate pair stays an escape
		case v.Kind.Numeric() && v.float() != want, !v.Kind.Numeric() && v.String() != fmt.Sprint(want):
			t.Errorf("%s is read as %v", c.json, v)
		}
	})
}

// Every function and operator gives a value or an error for operands of all kinds and sizes.
func TestOddOperands(t *testing.T) {
	operands := strings.Split("null|true|0|-1|(-9223372036854775807 - 1)|9223372036854775807|huge|0.000000000000000000001|1e308|1e999|''|'day'|'1e999'|name|"+
		"tags|after|rowtime|date '0001-01-01'|interval '-9000 years'|interval '1 us'", "|")
	forms := []string{"A + B", "A - B", "A * B", "A / B", "A % B", "A ^ B", "A < B", "A || B", "A like B", "(A)[B]", "(A)::int + (B)::numeric(5, 2)",
		"A @> B", "width_bucket(A, B, 5, 3)", "width_bucket(1, A, 9, B)", "to_char(A, 'FM9,990.9')",
		"A < any(B)", "(A)::time", "concat((A)::date, (B)::json)", "concat((A)::float, (B)::bool)"}
	for name, f := range functions() {
		for n := max(1, f.minArgs); n <= min(3, f.greatest); n++ {
			forms = append(forms, `"`+name+`"(`+"A, B, B"[:3*n-2]+")")
		}
	}
	dice := rand.New(rand.NewPCG(1, 1))
	for _, form := range slices.Sorted(slices.Values(forms)) {
		for range 100 {
			expr := strings.NewReplacer("A", operands[dice.IntN(len(operands))], "B", operands[dice.IntN(len(operands))]).Replace(form)
			if got, err := compute(expr, &example); err == nil && !json.Valid([]byte(got)) {
				t.Errorf("%s is %s", expr, got)
			}
		}
	}
}
