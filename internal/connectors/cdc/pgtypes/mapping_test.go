package pgtypes

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

func numericModifier(precision, scale int32) int32 {
	return (precision<<16 | scale&0x7FF) + varlenaHeader
}

var domains = map[string]*Type{
	"price":    {Base: &Type{Name: "numeric"}, Modifier: numericModifier(10, 2)},
	"hundreds": {Base: &Type{Name: "numeric"}, Modifier: numericModifier(3, -2)},
	"millis":   {Base: &Type{Name: "timestamp"}, Modifier: 3},
	"flag":     {Base: &Type{Name: "bit"}, Modifier: 1},
	"mood":     {Enum: true, Labels: []string{"sad", "ok"}},
}

// typeOf reads a name such as int4[]. A type of an extension begins with +.
func typeOf(name string) *Type {
	if element, ok := strings.CutSuffix(name, "[]"); ok {
		return &Type{Element: typeOf(element)}
	}
	if own, ok := strings.CutPrefix(name, "+"); ok {
		return &Type{OID: firstUserOID, Name: own}
	}
	if t, ok := domains[name]; ok {
		return t
	}
	return &Type{Name: name}
}

// columnOf reads a type and an optional setting, and returns a NOT NULL column.
func columnOf(declaration, expression string) envelope.Column {
	name, setting, _ := strings.Cut(declaration, " ")
	key, value, _ := strings.Cut(setting, "=")
	return New(connect.Config{}.With(key, value)).Column(Attribute{Type: typeOf(name), Modifier: -1, NotNull: true, Default: expression})
}

// values has texts and their JSON. With ! the decoder also returns an error.
var values = []struct{ column, text, want string }{
	{"bool", "t", "true"}, {"int2", "-32768", "-32768"}, {"int2", "32768", "null!"}, {"float8", "1e-05", "1.0E-5"},
	{"price", "12.50", `"BOI="`}, {"price", "NaN", "null!"}, {"price", "1.234", "null!"},
	{"hundreds", "-100", `"/w=="`}, {"hundreds", "0", `"AA=="`},
	{"numeric", "1.500", `{"scale":1,"value":"Dw=="}`}, {"numeric", "1000", `{"scale":0,"value":"A+g="}`},
	{"price decimal.handling.mode=string", "NaN", `"NAN"`}, {"price decimal.handling.mode=double", "12.50", "12.5"},
	{"money decimal.handling.mode=string", "-$1,234.56", `"-1234.56"`}, {"money decimal.handling.mode=string", "(1.234,56 €)", `"-1234.56"`},
	{"money decimal.handling.mode=string", "￥1,234", `"1234"`},
	{"money money.fraction.digits=3", "KD 0.001", `"AQ=="`}, {"money money.fraction.digits=4", "$0.01", `"ZA=="`},
	{"name", "é", `"é"`}, {"bytea", `\x00ff`, `"AP8="`}, {"bytea binary.handling.mode=hex", `\x00ff`, `"00ff"`},
	{"flag", "1", "true"}, {"varbit", "1000000011", `"AwI="`}, {"+pair include.unknown.datatypes=true", "(1,x)", `"KDEseCk="`},
	{"varbit", "01", `"AQ=="!`}, {"varbit[]", "{01}", `["AQ=="]!`}, {"bit", "01", `"AQ=="!`},
	{"varbit varbit.handling.mode=string", "001", `"001"`}, {"varbit[] varbit.handling.mode=string", `{01,""}`, `["01",""]`},
	{"date", "0044-03-15 BC", "-735160"}, {"date", "infinity", "2146033979"},
	{"date time.precision.mode=isostring", "2024-02-29", `"2024-02-29Z"`},
	{"time", "24:00:00", "86400000000"}, {"time time.precision.mode=connect", "00:00:01.5", "1500"},
	{"timetz", "01:02:03.5+05:30", `"19:32:03.5Z"`},
	{"timestamp", "1969-12-31 23:59:59.999999", "-1"}, {"timestamp", "294276-12-31 00:00:00", "null!"},
	{"millis", "1970-01-01 00:00:01.5", "1500"}, {"timestamp time.precision.mode=nanoseconds", "9999-12-31 00:00:00", "null!"},
	{"timestamptz", "12345-01-01 00:00:00.5+00", `"+12345-01-01T00:00:00.500000Z"`},
	{"interval", "1 year 2 mons 3 days 04:05:06.5", "37091106500000!"}, {"interval", "178000000 years", "null!"},
	{"interval interval.handling.mode=string", "-1 mons +2 days -100:01:00.25", `"P0Y-1M2DT-100H-1M-0.25S"`},
	{"text[]", `{a,"",NULL,"NULL","\"\\,}"}`, `["a","",null,"NULL","\"\\,}"]`}, {"int4[]", "[0:1]={7,8}", "[7,8]"},
	{"int4[]", "{{1},{2}}", "[null,null]!"}, {"int4[]", "{1,", "null!"}, {"price[]", "{NaN,0.01}", `[null,"AQ=="]!`},
	{"mood[]", "{ok,NULL}", `["ok"]!`},
	{"+hstore", `"a"=>NULL, "b"=>"1"`, `"{\"a\":null,\"b\":\"1\"}"`}, {"+hstore hstore.handling.mode=map", `"a"=>""`, `{"a":""}`},
	{"+vector", "[1,2.5]", "[1.0,2.5]"}, {"+sparsevec", "{1:2.5}/5", `{"dimensions":5,"vector":[[1,2.5]]}`},
	{"point", "(1.5,-2)", `{"x":1.5,"y":-2.0,"wkb":"AQEAAAAAAAAAAAD4PwAAAAAAAADA","srid":null}`},
	{"line", "{1,-1,0}", `{"a":1.0,"b":-1.0,"c":0.0}`}, {"box", "(1,2)", "null!"}, {"polygon", "()", "null!"}, {"circle", "<>", "null!"},
	{"path", "[(0,0)]", `{"wkb":"AQIAAAABAAAAAAAAAAAAAAAAAAAAAAAAAA==","srid":null,"extensions":{"closed":"false","type":"path"}}`},
	{"+geography", "0107000020E610000000000000", `{"wkb":"AQcAACDmEAAAAAAAAA==","srid":4326}`},
}

func TestValues(t *testing.T) {
	for _, c := range values {
		column, text := columnOf(c.column, ""), []byte(c.text)
		v, err := column.Decode(text)
		clear(text) // the connection uses its buffer again
		have := string(v.AppendJSON(nil))
		if err != nil {
			have += "!"
		}
		if have != c.want {
			t.Errorf("%s %s: have %s, want %s (%v)", c.column, c.text, have, c.want, err)
		}
		if err := errors.Join(column.Schema.Required().Check(column.Zero), column.Schema.Optional().Check(column.Unavailable)); err != nil {
			t.Errorf("%s: %v", c.column, err)
		}
	}
}

func TestDefaults(t *testing.T) {
	for _, c := range []struct{ column, expression, want string }{
		{"int4", "'-1'::integer", "-1"}, {"int8", "nextval('s'::regclass)", "0"}, {"int4", "(1 + 2)", "null"}, {"int4", "", "null"},
		{"varchar", "'it''s'::character varying", `"it's"`}, {"varchar", "NULL::character varying", "null"},
		{"text", "('a'::text || 'b'::text)", "null"}, {"uuid", "gen_random_uuid()", `"00000000-0000-0000-0000-000000000000"`},
		{"timestamptz", "CURRENT_TIMESTAMP", `"1970-01-01T00:00:00.000000Z"`}, {"mood", "'ok'::public.mood", `"ok"`},
		{"numeric", "1", "null"}, {"inet", "'::1'::inet", "null"},
	} {
		if v, _ := columnOf(c.column, c.expression).Schema.Default(); string(v.AppendJSON(nil)) != c.want {
			t.Errorf("%s DEFAULT %s: have %s, want %s", c.column, c.expression, v, c.want)
		}
	}
}

func TestUnknownTypes(t *testing.T) {
	for _, name := range []string{"tsquery", "+pair[]", "+date"} { // a user's type may have the name of one that is built in
		if s := columnOf(name, "").Schema; s != nil {
			t.Errorf("%s has the schema %s", name, s)
		}
	}
	_, err := columnOf("mood[]", "").Decode([]byte("{new,NULL}"))
	if unknown, ok := errors.AsType[*UnknownLabel](err); !ok || unknown.Label != "new" || !errors.Is(err, envelope.ErrStale) {
		t.Errorf("a new label gives %v", err)
	}
}

// A decoder returns a value that fits the schema, and null only with an error.
func FuzzColumnTexts(f *testing.F) {
	for i, c := range values {
		f.Add(uint8(i), c.text)
	}
	f.Fuzz(func(t *testing.T, i uint8, text string) {
		column := columnOf(values[int(i)%len(values)].column, text)
		v, err := column.Decode([]byte(text))
		if misfit := column.Schema.Optional().Check(v); misfit != nil || v.IsNull() && err == nil {
			t.Errorf("%v, %v, %v", v, err, misfit)
		}
	})
}
