package partition

import (
	"encoding/hex"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

func number(n int64, size int) string { return hex.EncodeToString(schema.IntegerValue(n, size)) }

func text(s string) string { return hex.EncodeToString([]byte(s)) }

func apply(transform, typeName string, value []byte) (Tuple, error) {
	t, err := schema.ParseType(typeName)
	if err != nil {
		return nil, err
	}
	bound, err := Spec{Fields: []Field{{SourceID: 1, Transform: transform}}}.Bind(&schema.Schema{Fields: []schema.Field{{ID: 1, Type: t}}})
	if err != nil {
		return nil, err
	}
	return bound.Apply([][]byte{value})
}

// The hashes are those of the specification's appendix B.
func TestTransforms(t *testing.T) {
	const all = "bucket[2147483647]"
	hash := func(h int64) string { return number(h&math.MaxInt32, 4) }
	moment := time.Date(2017, 11, 16, 22, 31, 8, 0, time.UTC)
	for _, c := range [][4]string{
		{all, "int", number(34, 4), hash(2017239379)},
		{all, "long", number(34, 8), hash(2017239379)},
		{all, "decimal(9,2)", "0000058c", hash(-500754589)},
		{all, "date", number(17486, 4), hash(-653330422)},
		{all, "timestamptz", number(moment.UnixMicro(), 8), hash(-2047944441)},
		{all, "timestamp_ns", number(moment.UnixNano()+1001, 8), hash(-1207196810)},
		{all, "string", text("iceberg"), hash(1210000089)},
		{all, "uuid", "f79c3e09677c4bbda4793f349cb785e7", hash(1488055340)},
		{"truncate[10]", "int", number(-1, 4), number(-10, 4)},
		{"truncate[10]", "long", number(19, 8), number(10, 8)},
		{"truncate[10]", "int", number(math.MinInt32, 4), "error"},
		{"truncate[10]", "long", number(math.MinInt64, 8), "error"},
		{"truncate[50]", "decimal(9,2)", "0429", "041a"},
		{"truncate[50]", "decimal(9,2)", "ff", "ce"},
		{"truncate[50]", "decimal(2,0)", "9d", "error"},
		{"truncate[2]", "string", text("é😀x"), text("é😀")},
		{"truncate[2]", "string", "", ""},
		{"truncate[2]", "binary", "010203", "0102"},
		{"year", "date", number(-1, 4), number(-1, 4)},
		{"month", "timestamp", number(moment.UnixMicro(), 8), number(574, 4)},
		{"day", "timestamp", number(-1, 8), number(-1, 4)},
		{"hour", "timestamptz_ns", number(moment.UnixNano(), 8), number(419686, 4)},
		{"hour", "timestamp", number(math.MaxInt64, 8), "error"},
		{"identity", "decimal(9,2)", "ffffff80", "80"},
		{"identity", "long", "00", "error"},
		{"void", "long", number(1, 8), "null"},
		{"hour", "date", number(1, 4), "error"},
		{"bucket[4]", "double", number(1, 8), "error"},
		{"zorder", "long", number(1, 8), "error"},
	} {
		value, _ := hex.DecodeString(c[2])
		got := "error"
		if tuple, err := apply(c[0], c[1], value); err == nil && tuple[0] == nil {
			got = "null"
		} else if err == nil {
			got = hex.EncodeToString(tuple[0])
		}
		if got != c[3] {
			t.Errorf("%s of the %s %s is %s, want %s", c[0], c[1], c[2], got, c[3])
		}
	}
}

func exampleSchema() *schema.Schema {
	column := func(name string, kind schema.Kind, parts ...schema.Field) schema.Field {
		return schema.Field{Name: name, Type: schema.Type{Kind: kind, Fields: parts}}
	}
	s, _ := schema.New([]schema.Field{column("id", schema.Long), column("ts", schema.Timestamp), column("ts_year", schema.Int),
		column("to", schema.Struct, column("city", schema.String)), column("tags", schema.List, column("", schema.String))})
	return s
}

func TestParse(t *testing.T) {
	for list, want := range map[string]string{
		"":                                   "",
		"id, Hours(ts),bucket( id , 16 )":    "id=identity(1) ts_hour=hour(2) id_bucket=bucket[16](1) ",
		"truncate(to.city,2), identity(ts),": "to.city_trunc=truncate[2](6) ts=identity(2) ",
		"nothing":                            "has no column nothing",
		"tags.element":                       "has no column",
		"to":                                 "does not apply",
		"day(id)":                            "does not apply to the type long",
		"day(ts), hour(ts)":                  "repeats",
		"id, id":                             "repeats",
		"year(ts)":                           "the name of the column ts_year",
		"bucket(id, 0)":                      "use a column",
		"day(ts":                             "use a column",
	} {
		spec, err := Parse(SplitTerms(list), exampleSchema())
		var got string
		for _, f := range spec.Fields {
			got += fmt.Sprintf("%s=%s(%d) ", f.Name, f.Transform, f.SourceID)
		}
		if err == nil && got != want || err != nil && (want == "" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q gives %q, %v; want %q", list, got, err, want)
		}
	}
}

func TestKeysOfDifferentTuplesDiffer(t *testing.T) {
	seen := map[string]bool{}
	for _, tuple := range []Tuple{{nil, {}}, {{}, nil}, {{}, {}}, {nil, nil}, {{0}, {}}, {{}, {0}}, {{1}, nil}} {
		if seen[tuple.Key()] {
			t.Errorf("%v has the key of another tuple", tuple)
		}
		seen[tuple.Key()] = true
	}
}

func FuzzTransforms(f *testing.F) {
	f.Add("truncate[7]", "decimal(38,0)", []byte{0x80, 1})
	f.Add("month", "date", []byte{1, 2, 3, 0x80})
	f.Add("bucket(id, 3), day(ts)", "", []byte{})
	f.Fuzz(func(t *testing.T, transform, typeName string, value []byte) {
		Parse(SplitTerms(transform), exampleSchema())
		apply(transform, typeName, value)
	})
}
