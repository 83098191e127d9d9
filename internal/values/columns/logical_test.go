package columns

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Users' data sets have columns of these types, so none may change.
func TestTheColumnOfEachLogicalType(t *testing.T) {
	want := map[string]string{
		"data.Decimal": "DECIMAL(38,0)", "data.Date": "DATE", "data.Time": "TIME(isAdjustedToUTC=false,unit=MILLIS)",
		"data.Timestamp":   "TIMESTAMP(isAdjustedToUTC=true,unit=MILLIS)",
		"timestamp-micros": "INT(64,true)", "timestamp-nanos": "INT(64,true)",
		"time.Date": "DATE", "time.Time": "TIME(isAdjustedToUTC=false,unit=MILLIS)",
		"time.MicroTime": "TIME(isAdjustedToUTC=false,unit=MICROS)", "time.NanoTime": "TIME(isAdjustedToUTC=false,unit=NANOS)",
		"time.Timestamp":      "TIMESTAMP(isAdjustedToUTC=false,unit=MILLIS)",
		"time.MicroTimestamp": "TIMESTAMP(isAdjustedToUTC=false,unit=MICROS)",
		"time.NanoTimestamp":  "TIMESTAMP(isAdjustedToUTC=false,unit=NANOS)",
		"time.ZonedTimestamp": "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)",
		"time.MicroDuration":  "INT(64,true)", "time.Year": "INT(32,true)",
		"time.IsoDate": "STRING", "time.IsoTime": "STRING", "time.IsoTimestamp": "STRING", "time.ZonedTime": "STRING", "time.Interval": "STRING",
		"data.VariableScaleDecimal": "STRING", "data.Json": "STRING", "data.Xml": "STRING", "data.Uuid": "STRING", "data.Enum": "STRING",
		"data.BitString": "STRING", "data.Bits": "<nil>", "data.geometry.Point": "<nil>", "data.geometry.Geometry": "<nil>",
		"data.geometry.Geography": "<nil>",
	}
	carriers := map[logical.Carrier]*connect.Schema{
		logical.Int32: connect.Int32Schema, logical.Int64: connect.Int64Schema, logical.String: connect.StringSchema,
		logical.Bytes: connect.BytesSchema, logical.Struct: connect.StructOf("", connect.Field{Name: "x", Schema: connect.Int32Schema}),
	}
	columnOf := func(s *connect.Schema) string {
		leaf, _ := ByName.scalarOf(s)
		return fmt.Sprint(leaf.column.logical)
	}
	short := strings.NewReplacer("org.apache.kafka.connect.", "", "io.debezium.", "", "io.millrace.", "")
	for row := range logical.All() {
		plain := carriers[row.Carrier]
		s := plain.Named(row.Name)
		if row.Name == row.Avro {
			s = plain.WithLogicalType(row.Name)
		}
		if got := columnOf(s); got != want[short.Replace(row.Name)] {
			t.Errorf("%s has the column %s", row.Name, got)
		}
		if got := columnOf(plain.WithLogicalType(row.Name)); got != columnOf(plain) {
			t.Errorf("%s has the column %s, although the schema's name does not state it", row.Name, got)
		}
	}
}
