package mytypes

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/values/envelope"
)

// mappingOf reads key=value pairs between spaces.
func mappingOf(settings string) (*Mapping, error) {
	props := map[string]string{}
	for pair := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	c, err := Config.Parse(props)
	if err != nil {
		return nil, err
	}
	return New(c)
}

// declare reads a type, and an optional character set after a semicolon.
func declare(column string) Declaration {
	name, set, _ := strings.Cut(column, ";")
	return Declaration{Name: "c", Type: name, Charset: set}
}

func columnOf(t *testing.T, settings string, d Declaration, inKey bool) envelope.Column {
	t.Helper()
	m, err := mappingOf(settings)
	if err != nil {
		t.Fatal(err)
	}
	column, err := m.Column("db.t", d.Attribute(), inKey)
	if err != nil {
		t.Fatal(err)
	}
	return column
}

const (
	booleans = "converters=b b.type=" + booleanConverter
	times    = "time.precision.mode="
)

// want has the schema's short name and the value, and ends with ! after an error.
var values = []struct{ settings, column, text, want string }{
	{"", "tinyint(1)", "2", "int8 2"}, {"", "smallint unsigned", "65535", "int32 65535"}, {"", "int", "2147483648", "int32 null!"},
	{"", "int(10) unsigned zerofill", "4294967295", "int64 4294967295"}, {"", "bigint unsigned", "18446744073709551615", "int64 -1!"},
	{"bigint.unsigned.handling.mode=precise", "bigint unsigned", "18446744073709551615", `Decimal "AP//////////"`},
	{booleans, "tinyint(1)", "2", "boolean true"}, {booleans, "tinyint(1)", "-1", "boolean false"}, {booleans, "tinyint", "1", "int8 1"},
	{booleans + " b.length.checker=false b.selector=db.t.c", "tinyint unsigned", "1", "boolean true"},
	{booleans + " b.selector=db.t.other", "tinyint(1)", "1", "int8 1"},
	{"", "float", "1.100000023841858", "float 1.1"}, {"", "float(5,2)", "1.5", "double 1.5"},
	{"", "decimal(5,2)", "-0.01", `Decimal "/w=="`}, {"decimal.handling.mode=double", "decimal(5,2)", "-0.50", "double -0.5"},
	{"", "bit(1)", "1", "boolean true"}, {"", "bit(9)", "256", `Bits "AAE="`}, {"", "bit(9)", "512", "Bits null!"},
	{"", "year", "2155", "Year 2155"}, {"", "date", "2020-00-15", "Date null!"}, {"", "date", "2021-02-29", "Date null!"},
	{"", "date", "0001-01-01", "Date 11323!"}, {"enable.time.adjuster=false", "date", "0001-01-01", "Date -719162"},
	{"", "datetime(3)", "1969-12-31 23:59:59.120", "Timestamp -880"}, {"", "datetime(4)", "1970-01-01 00:00:00.0001", "MicroTimestamp 100"},
	{times + "nanoseconds", "datetime", "9999-01-01 00:00:00", "NanoTimestamp null!"},
	{times + "isostring", "datetime(2)", "2020-01-02 03:04:05.10", `IsoTimestamp "2020-01-02T03:04:05.1Z"`},
	{"", "timestamp(2)", "2020-01-02 03:04:05.10", `ZonedTimestamp "2020-01-02T03:04:05.10Z"`},
	{"", "time(1)", "-00:00:01.5", "MicroTime -1500000"},
	{times + "connect", "time", "00:00:01", "Time 1000"}, {times + "connect", "time", "-00:00:01", "Time null!"},
	{"", "text;latin1", "\x80\xE9", `string "€é"`}, {"", "text;utf8", "a\xFF", "string \"a\uFFFD\"!"},
	{"", "text;sjis", "\x95\x5C\x81\x60", `string "表〜"`}, {"", "text;cp932", "\x81\x60", `string "～"`},
	{"", "text;utf16le", "\xE9\x00", `string "é"`}, {"", "text;utf32", "\x00\x00\xD8\x00", "string \"\uFFFD\"!"},
	{"", "enum('a');ucs2", "\x00a", `Enum "a"`}, {"", "set('a');ascii", "", `EnumSet ""`}, {"", "json", "[]", `Json "[]"`},
	{"", "blob", "", `bytes ""`}, {"binary.handling.mode=hex", "binary(2)", "\xFF\x00", `string "ff00"`},
	{"", "uuid", "0123456789abcdef", `Uuid "30313233-3435-3637-3839-616263646566"`}, {"", "inet4", "\x0A\x00\x00\x01", `string "10.0.0.1"`},
	{"", "vector(2)", "\x00\x00\xC0\x3F", "FloatVector [1.5]"}, {"", "point", "", "Point null"}, {"", "geomcollection", "x", "Geometry null!"},
}

func TestValues(t *testing.T) {
	for _, c := range values {
		column := columnOf(t, c.settings, declare(c.column), false)
		v, err := column.Decode([]byte(c.text))
		name := cmp.Or(column.Schema.Name(), strings.ToLower(column.Schema.Type().String()))
		have := fmt.Sprintf("%s %s", name[strings.LastIndex(name, ".")+1:], v.AppendJSON(nil))
		if err != nil {
			have += "!"
		}
		if have != c.want || column.Zero.IsNull() || column.Schema.Check(column.Zero) != nil {
			t.Errorf("%s %q: have %s (%v) and the zero %v, want %s", c.column, c.text, have, err, column.Zero, c.want)
		}
	}
}

func TestTextsAndEnumerationsHaveTheirCollation(t *testing.T) {
	for _, column := range []string{"char(9);latin1", "enum('a');latin1", "set('a');latin1"} {
		d := declare(column)
		d.Collation = "latin1_swedish_ci"
		if have := columnOf(t, "", d, false).Collation; have != d.Collation {
			t.Errorf("%s has the collation %q", column, have)
		}
	}
}

func TestAKeyCannotHaveAZeroDate(t *testing.T) {
	for _, text := range []string{"0000-00-00", "2021-02-30"} {
		if _, err := columnOf(t, "", declare("date"), true).Decode([]byte(text)); !strings.Contains(fmt.Sprint(err), "message.key.columns") {
			t.Errorf("%s gives %v", text, err)
		}
	}
}

func TestDefaults(t *testing.T) {
	for _, c := range []struct{ column, mySQL, extra, mariaDB, want string }{
		{"int", "-1", "", "-1", "-1"}, {"int", "(1 + 2)", "DEFAULT_GENERATED", "(1 + 2)", "null"},
		{"char(9);latin1", `é'\`, "", `'é''\\'`, `"é'\\"`}, {"char(9);ucs2", "NULL", "", "'NULL'", `"NULL"`},
		{"char(9);ascii", "uuid()", "DEFAULT_GENERATED", "uuid()", "null"}, {"char(9);ascii", "0x41", "", "'0x41'", `"0x41"`},
		{"binary(3)", "0x61", "", `'a\0\0'`, `"YQAA"`}, {"bit(3)", "b'101'", "", "b'101'", `"BQ=="`},
		{"datetime(6)", "CURRENT_TIMESTAMP(6)", "DEFAULT_GENERATED", "current_timestamp(6)", "0"},
		{"date", "0000-00-00", "", "'0000-00-00'", "0"},
	} {
		mySQL, mariaDB := declare(c.column), declare(c.column)
		mySQL.Default, mySQL.Extra = []byte(c.mySQL), c.extra
		mariaDB.Default, mariaDB.MariaDB = []byte(c.mariaDB), true
		for _, d := range []Declaration{mySQL, mariaDB} {
			if v, _ := columnOf(t, "", d, false).Schema.Default(); string(v.AppendJSON(nil)) != c.want {
				t.Errorf("%s DEFAULT %s: have %s, want %s", c.column, d.Default, v.AppendJSON(nil), c.want)
			}
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct{ settings, column, want string }{
		{"", "text;swe7", "character set swe7"}, {"", "xmltype", "xmltype is unknown"}, {"", "time /* mariadb-5.3 */", "FORCE"},
		{"converters=x x.type=Mine", "int", `x.type is "Mine"`}, {booleans + " b.selector=(", "int", "b.selector"},
		{booleans + " b.length.checker=no", "int", "true or false"},
	} {
		m, err := mappingOf(c.settings)
		if err == nil {
			_, err = m.Column("db.t", declare(c.column).Attribute(), false)
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v lacks %s", err, c.want)
		}
	}
}

// A decoder returns a value that fits the schema, whatever the server sends as a value, a type or a default.
func FuzzMySQLTexts(f *testing.F) {
	for i, c := range values {
		f.Add(uint8(i), c.column, []byte(c.text), i%2 == 0)
	}
	f.Fuzz(func(t *testing.T, i uint8, declaration string, text []byte, mariaDB bool) {
		m, _ := mappingOf(values[int(i)%len(values)].settings)
		d := declare(declaration)
		d.Default, d.Table = text, "\n  `c` int DEFAULT "+string(text)
		d.MariaDB = mariaDB
		column, err := m.Column("db.t", d.Attribute(), false)
		if err != nil {
			return
		}
		v, err := column.Decode(text)
		if misfit := column.Schema.Optional().Check(v); misfit != nil || d.Type == "text" && !utf8.ValidString(v.Str()) {
			t.Errorf("%v, %v, %v", v, err, misfit)
		}
	})
}
