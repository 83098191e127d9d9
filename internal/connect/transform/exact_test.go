package transform

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// through passes a datum as the field v through a transform, and returns the field, or "fatal" or the error, and the causes of losses.
func through(t *testing.T, name, settings string, in connect.Datum, sink bool) (out connect.Datum, problems string) {
	t.Helper()
	f, err := open(t, name, settings)
	if err != nil {
		t.Fatal(err)
	}
	f.(connect.Lossy).OnLoss(func(l connect.Loss) { problems += l.Cause })
	row := connect.Free(map[string]any{"v": in.Value})
	if in.Schema != nil {
		row = connect.Struct(connect.StructOf("", named("v", in.Schema)), in.Value)
	}
	r := connect.Record{Topic: "t", Key: row, Value: row}
	if sink {
		r.Mark = connect.NewMark(&connect.TopicPartition{Topic: "t"}, 0)
	}
	if _, err := f.Apply(&r); errors.Is(err, connect.ErrFatal) {
		return out, "fatal"
	} else if err != nil {
		return out, err.Error()
	}
	if row = r.Value; strings.HasSuffix(name, "$Key") {
		row = r.Key
	}
	out = member(row, "v")
	out.Value, _ = row.Field("v")
	return out, problems
}

// datumOf returns a time in a logical type.
func datumOf(row *logical.Type, at time.Time) connect.Datum {
	if row.Carrier == logical.String {
		return connect.Datum{Schema: connect.StringSchema.Named(row.Name), Value: connect.StringValue(string(row.AppendISO(nil, at)))}
	}
	n, _, _ := row.Count(at)
	if row.Carrier == logical.Int32 {
		return connect.Datum{Schema: connect.Int32Schema.Named(row.Name), Value: connect.Int32Value(int32(n))}
	}
	return connect.Datum{Schema: connect.Int64Schema.WithLogicalType(row.Name), Value: connect.Int64Value(n)}
}

func TestTimestampConverterAndFlattenKnowEachTypeOfTime(t *testing.T) {
	for row := range logical.All() {
		want, temporal := map[logical.Kind]string{
			logical.Date: "2026-06-15 00:00:00", logical.Time: "1970-01-01 10:00:01", logical.Timestamp: "2026-06-15 10:00:01",
		}[row.Kind]
		if !temporal {
			continue
		}
		at, _ := time.Parse(time.DateTime, want)
		in, _ := through(t, "Flatten$Value", "", datumOf(row, at), true)
		for _, precision := range []string{"", "; unix.precision=seconds"} {
			out, problems := through(t, "TimestampConverter$Value", "field=v; target.type=string; format=yyyy-MM-dd HH:mm:ss"+precision, in, true)
			if out.Str() != want || problems != "" {
				t.Errorf("%s%s: %q, %s; want %s", row.Name, precision, out.Str(), problems, want)
			}
		}
	}
}

func TestTimesAndNumbersAreExactOrTheLossIsKnown(t *testing.T) {
	const (
		stamp, stampKey = "TimestampConverter$Value", "TimestampConverter$Key"
		sink, source    = true, false
		iso             = "yyyy-MM-dd'T'HH:mm:ss.SSSSSSX"
	)
	micros := datumOf(logical.MicroTimestamp, time.UnixMicro(1781517600123456))
	fine := connect.Datum{Schema: connect.TimestampSchema, Value: connect.Int64Value(1781517600123).WithSubMillis(456789)}
	kafka := func(s *connect.Schema, n int64) connect.Datum {
		return connect.Datum{Schema: s, Value: integer(n, s.Type())}
	}
	number := func(text string) connect.Datum { return connect.Datum{Value: connect.NumberValue([]byte(text))} }
	zoned := func(text string) connect.Datum {
		return connect.Datum{Schema: connect.StringSchema.Named(logical.ZonedTimestamp.Name), Value: connect.StringValue(text)}
	}
	for _, c := range []struct {
		name, settings string
		in             connect.Datum
		sink           bool
		want, problems string
	}{
		{stamp, "target.type=unix", micros, sink, "1781517600123456", ""},
		{stamp, "target.type=unix; unix.precision=microseconds", micros, sink, "1781517600123456", ""},
		{stamp, "target.type=unix; unix.precision=seconds", micros, sink, "null", "fatal"},
		{stamp, "target.type=unix; unix.precision=seconds", micros, source, "1781517600123456", "unit kept by " + stamp},
		{stamp, "target.type=unix; unix.precision=nanoseconds", fine, sink, "1781517600123456789", ""},
		{stamp, "target.type=unix; unix.precision=microseconds", fine, sink, "1781517600123456", "time cut by " + stamp},
		{stamp, "target.type=unix; unix.precision=seconds", fine, sink, "1781517600", ""},
		{stamp, "target.type=Timestamp", micros, sink, "Mon Jun 15 10:00:00.123456 UTC 2026", ""},
		{stamp, "target.type=Timestamp", micros, source, "1781517600123", "time cut by " + stamp},
		{stamp, "target.type=Time", micros, sink, "Thu Jan 01 10:00:00.123456 UTC 1970", ""},
		{stamp, "target.type=Time", datumOf(logical.MicroTime, time.Unix(25*3600, 0)), sink, "3600000", "time wrapped by " + stamp},
		{stamp, "target.type=Date", micros, sink, "20619", ""},
		{stamp, "target.type=string; format=ss.SSS", micros, sink, "00.123", "time cut by " + stamp},
		{stampKey, "target.type=string; format=ss.SSS", micros, sink, "null", "fatal"},
		{stampKey, "target.type=string; format=ss.SSS", micros, source, "00.123", "time cut by " + stampKey},
		{stampKey, "target.type=string; format=ss.SSS; time.precision.mode=connect", micros, sink, "00.123", ""},
		{stampKey, "target.type=Timestamp; time.precision.mode=connect", fine, sink, "1781517600123", ""},
		{stampKey, "target.type=Timestamp; time.precision.mode=connect", kafka(micros.Schema, -1500), sink, "-1", ""},
		{stamp, "target.type=string; format=ss.SSSSSS", kafka(connect.TimestampSchema, 1023), sink, "01.023000", ""},
		{stampKey, "target.type=string; format=ss.SSSSSS; time.precision.mode=exact", micros, sink, "00.123456", ""},
		{stampKey, "target.type=string; format=ss.SSSSSS", micros, sink, "null", "fatal"},
		{stampKey, "target.type=string; format=ss.SSSSSS", micros, source, "00.123456", "key changed by " + stampKey},
		{stampKey, "target.type=unix; format=ss.SSS", connect.String("00.12"), sink, "null", "fatal"},
		{stampKey, "target.type=unix; format=ss.SSS", connect.String("00.120"), sink, "120", ""},
		{stampKey, "target.type=unix; unix.precision=nanoseconds", fine, sink, "null", "fatal"},
		{stampKey, "target.type=Timestamp", micros, sink, "Mon Jun 15 10:00:00.123456 UTC 2026", ""},
		{stampKey, "target.type=unix; format=" + iso, zoned("1970-01-01T00:00:01.500000Z"), sink, "null", "fatal"},
		{stampKey, "target.type=unix; time.precision.mode=connect; format=" + iso, zoned("1970-01-01T00:00:01.500000Z"), sink, "501000", ""},
		{stampKey, "target.type=string; format=HH:mm:ss", zoned("1970-01-01T00:00:01.500000Z"), sink, "00:00:01", ""},
		{stamp, "target.type=string; format=ssSSSSSS", fine, sink, "00123456", "time cut by " + stamp},
		{stamp, "target.type=string; format=ss.SSSSSSSSSS", fine, sink, "00.1234567890", ""},
		{stamp, "target.type=string; format=ss.SSSSSS", kafka(micros.Schema, -1500), sink, "59.998500", ""},
		{stampKey, "target.type=string; format=ss.SSSSSS; time.precision.mode=connect", micros, sink, "00.000123", ""},
		{stampKey, "target.type=unix; format=ss.SSSSSS; time.precision.mode=connect", connect.String("00.123456"), sink, "123456", ""},
		{stampKey, "target.type=unix; format=ss.SSS; time.precision.mode=connect", connect.String("00.12"), sink, "12", ""},
		{stamp, "target.type=string; format=dd ss.SSS", connect.String("15 00.123456789"), sink, "15 00.123", "time cut by " + stamp},
		{stampKey, "target.type=string; format=yyyy-MM-dd", micros, sink, "2026-06-15", ""},
		{stamp, "target.type=Timestamp; unix.precision=microseconds", connect.Free(1001), sink, "1", "time cut by " + stamp},
		{stamp, "target.type=unix; format=" + iso, zoned("1970-01-01T00:00:01.500000Z"), sink, "1500", ""},
		{stamp, "target.type=string; format=yyyy", kafka(micros.Schema, math.MinInt64), sink, "-infinity", ""},
		{stamp, "target.type=Timestamp", zoned("infinity"), source, "9223372036825200000", ""},
		{stamp, "target.type=string; format=yyyy-MM-dd", kafka(connect.DateSchema, -719162), sink, "0001-01-01", ""},
		{stamp, "target.type=Date; format=yyyy-MM-dd", connect.String("0001-01-01"), sink, "-719162", ""},
		{stamp, "target.type=Date; format=yyyy-MM-dd; date.calendar.system=LEGACY", connect.String("0001-01-01"), sink, "-719164", ""},

		{"Cast$Value", "spec=v:string", kafka(connect.DateSchema, -1764), sink, "1965-03-04", ""},
		{"Cast$Value", "spec=v:string", kafka(connect.DateSchema, 0), sink, "1970-01-01", ""},
		{"Cast$Value", "spec=v:string", kafka(connect.TimestampSchema, -1), sink, "1969-12-31T23:59:59.999Z", ""},
		{"Cast$Value", "spec=v:string", kafka(connect.TimestampSchema, 1000), sink, "1970-01-01T00:00:01.000Z", ""},
		{"Cast$Key", "spec=v:string", kafka(connect.TimestampSchema, 86400000), sink, "1970-01-02", ""},
		{"Cast$Value", "spec=v:string", kafka(connect.TimeSchema, 1000), sink, "00:00:01.000Z", ""},
		{"Cast$Value", "spec=v:string", kafka(connect.TimeSchema, 86400000), sink, "24:00:00Z", ""},
		{"Cast$Key", "spec=v:string", micros, sink, "1781517600123456", ""},
		{"Cast$Value", "spec=v:string", fine, sink, "2026-06-15T10:00:00.123456789Z", ""},
		{"Cast$Value", "spec=v:int64", fine, sink, "1781517600123", "time cut by Cast$Value"},
		{"Cast$Key", "spec=v:int64", fine, sink, "null", "fatal"},
		{"Cast$Key", "spec=v:int64; time.precision.mode=connect", fine, sink, "1781517600123", ""},
		{"Cast$Key", "spec=v:string", fine, sink, "null", "fatal"},
		{"Cast$Key", "spec=v:string", fine, source, "2026-06-15T10:00:00.123456789Z", "key changed by Cast$Key"},
		{"Cast$Key", "spec=v:string; time.precision.mode=exact", fine, sink, "2026-06-15T10:00:00.123456789Z", ""},
		{"Cast$Key", "spec=v:string; time.precision.mode=connect", fine, sink, "2026-06-15T10:00:00.123Z", ""},
		{"Cast$Key", "spec=v:string", number("1234567890123456.78"), sink, "1234567890123456.78", ""},
		{"Cast$Key", "spec=v:string", number("0.10000000000000001"), sink, "0.1", ""},
		{"Cast$Value", "spec=v:float64", number("1234567890123456.78"), sink, "1234567890123456.78", ""},
		{"Cast$Value", "spec=v:int64", number("9007199254740993.5"), sink, "9007199254740993", ""},
	} {
		settings := c.settings
		if !strings.HasPrefix(c.name, "Cast") {
			settings += "; field=v"
		}
		out, problems := through(t, c.name, settings, c.in, c.sink)
		if got := string(out.AppendExactString(nil)); got != c.want || problems != c.problems {
			t.Errorf("%s with %s makes %s of %s, and %q; want %s and %q", c.name, c.settings, got, c.in.Text(), problems, c.want, c.problems)
		}
	}
}
