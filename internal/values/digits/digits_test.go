package digits

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

func TestRounds(t *testing.T) {
	for text, want := range map[string]bool{
		"0.1": false, "0.10000000000000001": false, "-1.0000000000000001E-1": false, "0.0": false, "0.100000000000000005551": false,
		"1234567890123456.78": true, "1.123456789012345678": true, "9007199254740993.0": true, "1e400": true, "-1e-400": true,
	} {
		if Rounds(connect.NumberValue([]byte(text))) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}

func TestLossesAreFoundAtAnyDepth(t *testing.T) {
	fine, coarse := connect.Int64Value(1).WithSubMillis(time.Microsecond), connect.Int64Value(1)
	zoned := connect.StringSchema.Named(logical.ZonedTimestamp.Name)
	line := connect.StructOf("", connect.Field{Name: "id", Schema: connect.Int32Schema}, connect.Field{Name: "at", Schema: connect.TimestampSchema})
	order := connect.Struct(connect.StructOf("",
		connect.Field{Name: "exact", Schema: connect.TimestampSchema}, connect.Field{Name: "null", Schema: connect.TimeSchema.Optional()},
		connect.Field{Name: "lines", Schema: connect.ArrayOf(line)}, connect.Field{Name: "micros", Schema: zoned},
		connect.Field{Name: "nanos", Schema: zoned}, connect.Field{Name: "sums", Schema: connect.MapOf(connect.StringSchema, connect.Float64Schema)}),
		coarse, connect.Value{},
		connect.ArrayValue(connect.StructValue(line, connect.Int32Value(1), coarse), connect.StructValue(line, connect.Int32Value(2), fine)),
		connect.StringValue("2026-06-15T10:00:00.123456000+02:00"), connect.StringValue("2026-06-15T10:00:00.1234567Z"),
		connect.MapValue(connect.Entry{Key: connect.StringValue("a"), Value: connect.NumberValue([]byte("1234567890123456.78"))}))
	for format, want := range map[Format][]string{
		{}: {"lines.at"}, {Doubles: true}: {"lines.at", "sums"}, {MicroInstants: true}: {"lines.at", "nanos"},
	} {
		var got []string
		format.visit(order, func(p *probe) { got = append(got, p.path) })
		if !slices.Equal(got, want) {
			t.Errorf("%+v loses %q, want %q", format, got, want)
		}
	}
}
