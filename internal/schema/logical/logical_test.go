package logical

import (
	"math"
	"math/big"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestEachRowIsCompleteAndCanBeFound(t *testing.T) {
	for row := range All() {
		if ByName(row.Name) != row || row.Kind == None || row.Carrier == "" {
			t.Errorf("%+v is incomplete, or shares its name", row)
		}
		counted := (row.IsTemporal() || row.Kind == Duration) && row.Carrier != String
		if counted != (row.Unit != 0) {
			t.Errorf("%s has the unit %v", row.Name, row.Unit)
		}
		if row.Protobuf != "" && ByProtobuf(row.Protobuf) != row {
			t.Errorf("%s is not found as %s", row.Name, row.Protobuf)
		}
		if same := lookup(byAvro, row.Avro); row.Avro != "" &&
			(same.Kind != row.Kind || same.Unit != row.Unit || same.Zoned != row.Zoned || same.Carrier != row.Carrier) {
			t.Errorf("%s and %s are both %s in Avro, but differ", row.Name, same.Name, row.Avro)
		}
	}
	if ByName("") != Plain || ByName("com.example.Date") != Plain || ByProtobuf("") != Plain {
		t.Error("an unknown name has a type")
	}
}

func TestByAvro(t *testing.T) {
	for _, c := range []struct {
		avroType, logicalType, connectName string
		want                               *Type
	}{
		{"int", "date", "", KafkaDate},
		{"int", "time-millis", "", KafkaTime},
		{"long", "time-micros", "", MicroTime},
		{"long", "timestamp-micros", "", AvroTimestampMicros},
		{"long", "local-timestamp-nanos", "", NanoTimestamp},
		{"fixed", "decimal", "", KafkaDecimal},
		{"long", "", "io.debezium.time.MicroTimestamp", MicroTimestamp},
		{"record", "", "io.debezium.data.VariableScaleDecimal", VariableScaleDecimal},
		{"long", "timestamp-nanos", "io.debezium.time.Timestamp", AvroTimestampNanos},
		{"long", "date", "", Plain},
		{"fixed", "uuid", "", Plain},
		{"double", "", "io.debezium.time.MicroDuration", Plain},
		{"double", "", "", Plain},
	} {
		if got := ByAvro(c.avroType, c.logicalType, c.connectName); got != c.want {
			t.Errorf("ByAvro(%q, %q, %q) is %q; want %q", c.avroType, c.logicalType, c.connectName, got.Name, c.want.Name)
		}
	}
}

func TestCountsAsText(t *testing.T) {
	for _, c := range []struct {
		row  *Type
		n    int64
		want string
	}{
		{KafkaDate, 20619, "2026-06-15"},
		{DebeziumDate, -1764, "1965-03-04"},
		{KafkaDate, 2932897, "+10000-01-01"},
		{KafkaDate, -719529, "-0001-12-31"},
		{KafkaTime, 86399999, "23:59:59.999"},
		{MicroTime, 86400000000, "24:00:00"},
		{NanoTime, 1, "00:00:00.000000001"},
		{MicroDuration, -3020399000001, "-838:59:59.000001"},
		{KafkaTimestamp, -1, "1969-12-31T23:59:59.999Z"},
		{DebeziumTimestamp, 1781517600000, "2026-06-15T10:00:00"},
		{MicroTimestamp, 1781517600123456, "2026-06-15T10:00:00.123456"},
		{AvroTimestampMicros, 1781517600000000, "2026-06-15T10:00:00Z"},
		{AvroTimestampNanos, math.MinInt64, "1677-09-21T00:12:43.145224192Z"},
	} {
		at := c.row.Time(c.n)
		if got := string(c.row.AppendISO(nil, at)); got != c.want {
			t.Errorf("%d as %s is %s; want %s", c.n, c.row.Name, got, c.want)
		}
		if back, ok := c.row.Parse(c.want); c.row.IsTemporal() && (!ok || !back.Equal(at)) {
			t.Errorf("%s as %s is read as %v, %v", c.want, c.row.Name, back, ok)
		}
	}
}

func TestCountInvertsTimeAndReportsWhatIsLost(t *testing.T) {
	for row := range All() {
		if row.Unit == 0 {
			continue
		}
		first, last := int64(math.MinInt64), int64(math.MaxInt64)
		if row.Carrier == Int32 {
			first, last = math.MinInt32, math.MaxInt32
		}
		for _, n := range []int64{first, -1001, -1, 0, 1, 86400, last} {
			for _, rest := range []time.Duration{0, row.Unit - 1} {
				if got, lost, ok := row.Count(row.Time(n).Add(rest)); got != n || lost != rest || !ok {
					t.Errorf("%s: %d and %v come back as %d and %v, %v", row.Name, n, rest, got, lost, ok)
				}
			}
		}
		for _, outside := range []time.Time{row.Time(first).Add(-1), row.Time(last).Add(row.Unit)} {
			if n, _, ok := row.Count(outside); ok {
				t.Errorf("%s: %v is out of range, but counts as %d", row.Name, outside, n)
			}
		}
	}
}

func TestParse(t *testing.T) {
	for _, c := range []struct {
		row        *Type
		text, want string // want is "" for a text that is refused
	}{
		{IsoDate, "2026-06-15Z", "2026-06-15"},
		{IsoTime, "10:00:00.120Z", "10:00:00.12"},
		{IsoTimestamp, "+12024-02-29T10:00:00Z", "+12024-02-29T10:00:00"},
		{ZonedTime, "10:00:00+02:00", "10:00:00+02:00"},
		{ZonedTimestamp, "2026-06-15T10:00:00.123456789-07:00", "2026-06-15T10:00:00.123456789-07:00"},
		{ZonedTimestamp, "1890-01-01T00:00:00+00:53:28", "1890-01-01T00:00:00+00:53:28"},
		{ZonedTimestamp, "-0043-03-15T12:00:00Z", "-0043-03-15T12:00:00Z"},
		{ZonedTimestamp, "2026-06-15T10:00:00", ""},
		{ZonedTimestamp, "infinity", ""},
		{ZonedTimestamp, "-infinity", ""},
		{IsoTimestamp, "2026-06-15T10:00:00+02:00", ""},
		{IsoDate, "+12023-02-29", ""},
		{IsoDate, "26-06-15", ""},
		{IsoDate, "", ""},
		{IsoTime, "24:00:00.1", ""},
		{Interval, "P1D", ""},
	} {
		got := ""
		if at, ok := c.row.Parse(c.text); ok {
			got = string(c.row.AppendISO(nil, at))
		}
		if got != c.want {
			t.Errorf("%q as %s is %q; want %q", c.text, c.row.Name, got, c.want)
		}
	}
}

func TestAppendDecimal(t *testing.T) {
	for _, c := range []struct {
		unscaled []byte
		scale    int
		want     string
	}{
		{[]byte{0x04, 0xe2}, 2, "12.50"},
		{[]byte{0xfb, 0x1e}, 4, "-0.1250"},
		{[]byte{0xff}, 45, "-0." + strings.Repeat("0", 44) + "1"},
		{[]byte{0x00, 0x80}, -3, "128000"},
		{[]byte{0x80}, 0, "-128"},
		{[]byte{0}, 2, "0.00"},
		{nil, -3, "0"},
		{[]byte{7}, math.MinInt32, "7e2147483648"},
		{[]byte{7}, math.MaxInt32, "7e-2147483647"},
	} {
		got, plain := AppendDecimal([]byte("x"), Unscaled(c.unscaled), c.scale)
		if string(got) != "x"+c.want || plain == strings.Contains(c.want, "e") {
			t.Errorf("%x with scale %d is %s, %v; want %s", c.unscaled, c.scale, got, plain, c.want)
		}
	}
}

func TestFloatReproducesAgreesWithExactArithmetic(t *testing.T) {
	for _, text := range strings.Fields(`0 -0.0 0e9 0.1 1.50 100 1E+22 1e23 0.10000000000000001 0.30000000000000004 9007199254740992 9007199254740993
		1234567890123456.78 1.123456789012345678 1.5000000000000000000000000000000000000000 1e400 -1e400 1e-400 5e-324 4e-324 16777217`) {
		for _, bits := range []int{32, 64} {
			f, _ := strconv.ParseFloat(text, bits)
			exact, _ := new(big.Rat).SetString(text)
			printed, finite := new(big.Rat).SetString(strconv.FormatFloat(f, 'g', -1, bits))
			if want := finite && exact.Cmp(printed) == 0; FloatReproduces([]byte(text), f, bits) != want {
				t.Errorf("FloatReproduces(%s) with %d bits is not %v", text, bits, want)
			}
		}
	}
}

func TestTheInfinitiesOfEachTypeAreRecognized(t *testing.T) {
	for row := range All() {
		if row.Unit == 0 || row.Kind != Date && row.Kind != Timestamp {
			continue
		}
		negative, positive := row.Infinities()
		finite, _, _ := row.Count(time.Date(2262, 1, 1, 0, 0, 0, 0, time.UTC))
		if row.Infinite(negative) != -1 || row.Infinite(positive) != 1 || row.Infinite(finite) != 0 {
			t.Errorf("%s confuses %d, %d and %d", row.Name, negative, finite, positive)
		}
	}
	if MicroDuration.Infinite(math.MaxInt64) != 0 {
		t.Error("a duration is infinite")
	}
}
