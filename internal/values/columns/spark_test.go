package columns

import (
	"bytes"
	"math"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace-io/millrace/connect"
)

// Spark itself reads such files in conformance/files.
func TestAFileHasASchemaForSparkIfSparkLacksOneOfItsTypes(t *testing.T) {
	field := func(name, kind string) string {
		return `{"name":"` + name + `","type":` + kind + `,"nullable":true,"metadata":{}}`
	}
	row := func(fields string) string { return `{"type":"struct","fields":[` + fields + `]}` }
	clock := connect.Int64Schema.Named("io.debezium.time." + "MicroTime")
	for s, want := range map[*connect.Schema]string{
		wide(2).Schema:     "",
		connect.TimeSchema: row(field("value", `"integer"`)),
		connect.StructOf("", connect.Field{Name: `a"`, Schema: connect.ArrayOf(clock)},
			connect.Field{Name: "m", Schema: connect.MapOf(connect.StringSchema, connect.Decimal(2))}): row(
			field(`a\"`, `{"type":"array","elementType":"long","containsNull":true}`) + "," +
				field("m", `{"type":"map","keyType":"string","valueType":"decimal(38,2)","valueContainsNull":true}`)),
	} {
		var out bytes.Buffer
		if err := writerOf(t, s, &out, 1<<20).Close(); err != nil {
			t.Fatal(err)
		}
		file, err := parquet.OpenFile(bytes.NewReader(out.Bytes()), int64(out.Len()))
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := file.Lookup(sparkKey); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestInfiniteMillisecondsFitMicroseconds(t *testing.T) {
	for in, want := range map[int64]int64{9223372036825200000: farthestMillis, math.MinInt64: -farthestMillis, 1e18: 1e18} {
		got, _ := appendMillis(nil, connect.Int64Value(in))
		if plain, _ := appendInt64(nil, connect.Int64Value(want)); !bytes.Equal(got, plain) {
			t.Errorf("%d is stored as %x", in, got)
		}
	}
}
