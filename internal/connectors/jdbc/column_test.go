package jdbc

import (
	"cmp"
	"math"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/connect"
)

func TestValuesOfColumns(t *testing.T) {
	numericType := func(precision, scale int32) int32 { return 4 + precision<<16 + scale }
	const stamp = "2001-09-09 02:46:40.123456" // 1e9 seconds, in the zone below
	for _, test := range []struct {
		oid      uint32
		modifier int32
		with     decoder
		text     string
		want     connect.Value
	}{
		{pgtype.Int2OID, -1, decoder{}, "-5", connect.Int16Value(-5)},
		{pgtype.NumericOID, numericType(8, 2), decoder{}, "-1.50", connect.BytesValue([]byte{0xff, 0x6a})},
		{pgtype.NumericOID, numericType(8, 2), decoder{numeric: "best_fit"}, "-1.50", connect.Float64Value(-1.5)},
		{pgtype.NumericOID, numericType(30, 2), decoder{numeric: "best_fit"}, "0.01", connect.BytesValue([]byte{1})},
		{pgtype.NumericOID, numericType(30, 2), decoder{numeric: "best_fit_eager_double"}, "0.01", connect.Float64Value(0.01)},
		{pgtype.NumericOID, numericType(9, 0), decoder{numeric: "precision_only"}, "7", connect.Int32Value(7)},
		{pgtype.NumericOID, -1, decoder{}, "1.234567890123456789", connect.StringValue("1.234567890123456789")},
		{pgtype.NumericOID, -1, decoder{}, "NaN", connect.StringValue("NaN")},
		{pgtype.NumericOID, -1, decoder{numeric: "best_fit"}, "1e400", connect.Float64Value(math.Inf(1))},
		{pgtype.NumericOID, numericType(8, 2), decoder{}, "NaN", connect.Value{}},
		{pgtype.NumericOID, numericType(8, 0), decoder{numeric: "best_fit"}, "NaN", connect.Value{}},
		{pgtype.DateOID, -1, decoder{}, "1969-12-31", connect.Int32Value(-1)},
		{pgtype.DateOID, -1, decoder{}, "10000-01-01", connect.Int32Value(2932897)},
		{pgtype.DateOID, -1, decoder{}, "0001-12-31 BC", connect.Int32Value(-719163)},
		{pgtype.DateOID, -1, decoder{julian: true}, "0001-01-01", connect.Int32Value(-719164)},
		{pgtype.DateOID, -1, decoder{julian: true}, "1582-10-04", connect.Int32Value(-141428)},
		{pgtype.DateOID, -1, decoder{julian: true}, "1582-10-15", connect.Int32Value(-141427)},
		{pgtype.DateOID, -1, decoder{}, "infinity", connect.Int32Value(math.MaxInt32)},
		{pgtype.DateOID, -1, decoder{julian: true}, "-infinity", connect.Int32Value(math.MinInt32)},
		{pgtype.TimeOID, -1, decoder{}, "01:02:03.004", connect.Int32Value(3723004)},
		{pgtype.TimeOID, -1, decoder{}, "24:00:00", connect.Int32Value(86_400_000)},
		{pgtype.TimestampOID, -1, decoder{}, "1970-01-01 01:00:00.5", connect.Int64Value(500)},
		{pgtype.TimestampOID, -1, decoder{}, "infinity", connect.Int64Value(9223372036825200000)},
		{pgtype.TimestamptzOID, -1, decoder{}, "-infinity", connect.Int64Value(-9223372036832400000)},
		{pgtype.TimestamptzOID, -1, decoder{}, "1970-01-01 05:30:00+05:30", connect.Int64Value(0)},
		{pgtype.TimestamptzOID, -1, decoder{}, "0001-12-31 23:06:32-00:53:28 BC", connect.Int64Value(-62135596800000)},
		{pgtype.TimestampOID, -1, decoder{granularity: "micros_long"}, stamp, connect.Int64Value(1e15 + 123456)},
		{pgtype.TimestampOID, -1, decoder{granularity: "micros_string"}, "1970-01-01 00:59:59.5", connect.StringValue("-500000")},
		{pgtype.TimestampOID, -1, decoder{granularity: "nanos_long"}, stamp, connect.Int64Value(1e18 + 123456000)},
		{pgtype.TimestampOID, -1, decoder{granularity: "nanos_long"}, "9999-12-31 00:00:00", connect.Int64Value(math.MaxInt64)},
		{pgtype.TimestampOID, -1, decoder{granularity: "nanos_string"}, "10000-01-01 01:00:00", connect.StringValue("253402300800000000000")},
		{pgtype.TimestampOID, -1, decoder{granularity: "nanos_string"}, "infinity", connect.StringValue("infinity")},
		{pgtype.TimestampOID, -1, decoder{granularity: "micros_iso_datetime_string"}, stamp, connect.StringValue("2001-09-09T02:46:40.123456")},
		{pgtype.TimestamptzOID, -1, decoder{granularity: "nanos_iso_datetime_string"}, "2001-09-09 01:46:40+00", connect.StringValue("2001-09-09T02:46:40.000000000")},
		{pgtype.ByteaOID, -1, decoder{}, `\x00ff`, connect.BytesValue([]byte{0, 255})},
		{pgtype.UUIDOID, -1, decoder{}, "x", connect.StringValue("x")},
	} {
		d := test.with
		d.numeric, d.granularity, d.zone = cmp.Or(d.numeric, "none"), cmp.Or(d.granularity, "connect_logical"), time.FixedZone("", 3600)
		s := d.schema(test.oid, test.modifier)
		got, err := d.value(test.oid, s, test.text)
		if err != nil || !got.Equal(test.want) || s.Optional().Check(got) != nil {
			t.Errorf("%s of type %d with %+v became %s %v, %v; want %v", test.text, test.oid, test.with, s, got, err, test.want)
		}
	}
}
