package avrojson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/internal/work"
	"github.com/millrace-io/millrace/registry/format"
)

func logical(base, name string) string {
	return fmt.Sprintf(`{"type": %q, "logicalType": %q}`, base, name)
}

func record(field string) string {
	return `{"type": "record", "name": "R", "fields": [{"name": "f", "type": ` + field + `}]}`
}

const money = `{"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}`

var (
	exact  = Form{Quote: format.AppendString}
	date   = logical("int", "date")
	millis = logical("long", "timestamp-millis")
)

// forms has a value of each logical type in Avro's JSON and in that of this package.
var forms = []struct{ schema, avro, ours string }{
	{money, `"\u0007\u00c6"`, `19.90`},
	{money, `"\u00ff"`, `-0.01`},
	{`{"type": "fixed", "name": "M", "size": 3, "logicalType": "decimal", "precision": 6, "scale": 0}`, `"\u0000\u0001\u0000"`, `256`},
	{logical("bytes", "big-decimal"), `"\u0002\u000f\u0002"`, `1.5`},
	{date, `19000`, `"2022-01-08"`},
	{date, `-1`, `"1969-12-31"`},
	{date, `2147483647`, `2147483647`},
	{logical("int", "time-millis"), `34200001`, `"09:30:00.001000"`},
	{logical("int", "time-millis"), `86400000`, `86400000`},
	{logical("long", "time-micros"), `1`, `"00:00:00.000001"`},
	{millis, `1641634200000`, `"2022-01-08T09:30:00.000000Z"`},
	{millis, `-1`, `"1969-12-31T23:59:59.999000Z"`},
	{millis, `9223372036854775807`, `9223372036854775807`},
	{logical("long", "timestamp-micros"), `1`, `"1970-01-01T00:00:00.000001Z"`},
	{logical("long", "timestamp-nanos"), `1`, `"1970-01-01T00:00:00.000000001Z"`},
	{logical("long", "local-timestamp-millis"), `1`, `"1970-01-01T00:00:00.001000"`},
	{logical("long", "local-timestamp-micros"), `1`, `"1970-01-01T00:00:00.000001"`},
	{logical("long", "local-timestamp-nanos"), `1`, `"1970-01-01T00:00:00.000000001"`},
	{`{"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"}`, `"0123456789abcdef"`, `"30313233-3435-3637-3839-616263646566"`},
	{`{"type": "fixed", "name": "D", "size": 12, "logicalType": "duration"}`, `"0123456789ab"`, `"0123456789ab"`},
	{logical("string", "date"), `"5"`, `"5"`},
	{`"bytes"`, `"9.90\"\u00ff"`, `"9.90\"\u00ff"`},
	{`"double"`, `"NaN"`, `"NaN"`},
	{`"float"`, `"-Infinity"`, `"-Infinity"`},
	{`["null", "double"]`, `null`, `null`},
	{`["null", ` + date + `]`, `19000`, `"2022-01-08"`},
	{`["string", ` + date + `]`, `19000`, `{"int":"2022-01-08"}`},
	{`["string", ` + date + `]`, `"2022-01-08"`, `"2022-01-08"`},
	{`["double", ` + money + `]`, `{"bytes":"\u0001"}`, `{"bytes":0.01}`},
	{`[` + date + `, ` + millis + `]`, `{"int":19000}`, `{"int":"2022-01-08"}`},
	{`[` + date + `, ` + millis + `]`, `{"long":1}`, `{"long":"1970-01-01T00:00:00.001000Z"}`},
	{`[` + logical("int", "time-millis") + `, ` + logical("long", "time-micros") + `]`, `{"long":1}`, `{"long":"00:00:00.000001"}`},
	{`[` + money + `, "string"]`, `{"string":"9.90"}`, `{"string":"9.90"}`},
	{`[{"type": "enum", "name": "E", "symbols": ["x"]}, "string"]`, `{"string":"x"}`, `{"string":"x"}`},
	{`[{"type": "enum", "name": "E", "symbols": ["x"]}, "string"]`, `{"string":"y"}`, `"y"`},
	{`{"type": "array", "items": ` + date + `}`, `[0,1]`, `["1970-01-01","1970-01-02"]`},
	{`{"type": "map", "values": ` + date + `}`, `{"<":0}`, `{"<":"1970-01-01"}`},
	{`["null", {"type": "record", "name": "I", "fields": [{"name": "I", "type": ` + date + `}]}]`, `{"I":0}`, `{"I":"1970-01-01"}`},
	{events, `{"shop.Paid":{"id":1,"note":null}}`, `{"id":1,"note":null}`},
	{events, `{"shop.Refunded":{"id":1,"note":{"string":"x"}}}`, `{"shop.Refunded":{"id":1,"note":"x"}}`},
	{events, `{"shop.Closed":{"id":1}}`, `{"shop.Closed":{"id":1}}`},
	{events, `{"shop.Sent":{"to":"x"}}`, `{"to":"x"}`},
	{events, `{"map":{"n":1}}`, `{"n":1}`},
	{events, `{"map":{"id":1}}`, `{"map":{"id":1}}`},
	{events, `null`, `null`},
	{nested, `{"a":{"p.B":{"v":1}},"b":[{"p.A":{"v":2}},{"p.B":{"v":3}}]}`, `{"a":{"p.B":{"v":1}},"b":[{"v":2},{"p.B":{"v":3}}]}`},
	{`["string", {"type": "map", "values": "string"}]`, `{"map":{"string":"x"}}`, `{"map":{"string":"x"}}`},
	{`["string", "bytes"]`, `{"bytes":"\u00ff"}`, `{"bytes":"\u00ff"}`},
	{`["bytes", "string"]`, `{"string":"é"}`, `{"string":"é"}`},
	{`["string", {"type": "enum", "name": "E", "symbols": ["x"]}]`, `{"E":"x"}`, `{"E":"x"}`},
	{`["string", "double"]`, `{"double":"NaN"}`, `{"double":"NaN"}`},
	{`["double", "string"]`, `{"string":"NaN"}`, `{"string":"NaN"}`},
	{`["null", "string", "long", "double", "boolean"]`, `{"double":1.5}`, `1.5`},
	{`[` + date + `, "long"]`, `{"long":5}`, `{"long":5}`},
	{`[` + money + `, "double"]`, `{"double":0.001}`, `{"double":0.001}`},
	{`["double", ` + money + `]`, `{"double":"NaN"}`, `{"double":"NaN"}`},
	{`["float", "double"]`, `{"double":0.1234567891}`, `{"double":0.1234567891}`},
	{`["double", "long"]`, `{"long":9007199254740993}`, `{"long":9007199254740993}`},
	{`[` + date + `, ` + millis + `]`, `{"long":0}`, `{"long":"1970-01-01T00:00:00.000000Z"}`},
}

const (
	events = `["null",
		{"type": "record", "name": "shop.Paid", "fields": [
			{"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"], "default": null}]},
		{"type": "record", "name": "Refunded", "namespace": "shop", "fields": [
			{"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"]}]},
		{"type": "record", "name": "shop.Closed", "fields": [{"name": "id", "type": "long"}]},
		{"type": "record", "name": "shop.Sent", "fields": [{"name": "to", "type": "string"}]},
		{"type": "map", "values": "long"}]`
	// nested inherits a namespace, and names types again.
	nested = `{"type": "record", "name": "Both", "namespace": "p", "fields": [
		{"name": "a", "type": [{"type": "record", "name": "A", "fields": [{"name": "v", "type": "long"}]},
			{"type": "record", "name": "B", "fields": [{"name": "v", "type": "long"}]}]},
		{"name": "b", "type": {"type": "array", "items": ["A", "B"]}}]}`
)

func TestBothFormsAreReadToTheSameBytes(t *testing.T) {
	for _, c := range forms {
		parsed := avro.MustParse(record(c.schema))
		s, ours := New(parsed), `{"f":`+c.ours+`}`
		var v any
		if err := parsed.DecodeJSON([]byte(`{"f":`+c.avro+`}`), &v, avro.TaggedUnions()); err != nil {
			t.Fatalf("%s: %v", c.avro, err)
		}
		want, err := parsed.Encode(v)
		if err != nil {
			t.Fatalf("%s: %v", c.avro, err)
		}
		if got, err := s.Append(nil, want, exact, new(work.Account)); string(got) != ours {
			t.Errorf("%s of %s is written as %s, %v; want %s", c.avro, c.schema, got, err, ours)
		}
		for _, text := range []string{c.avro, c.ours} {
			if got, err := s.Encode(nil, []byte(`{"f":`+text+`}`), new(work.Account)); !bytes.Equal(got, want) || err != nil {
				t.Errorf("%s of %s is read as %x, %v; want %x", text, c.schema, got, err, want)
			}
		}
	}
}

func TestWhatPeopleWrite(t *testing.T) {
	twins := `[{"type": "record", "name": "A", "fields": [{"name": "at", "type": "long"}]},
		{"type": "record", "name": "B", "fields": [{"name": "at", "type": ` + millis + `}]}]`
	for _, c := range []struct{ schema, text, want string }{
		{money, `9.9`, `{"f":9.90}`},
		{money, `9.999`, `scale`},
		{money, `"9.90"`, `f: "9.90" is ambiguous`},
		{money, `"5"`, `is ambiguous`},
		{money, `"$9.90"`, `is ambiguous`},
		{money, `"$50"`, `is ambiguous`},
		{money, `"5%"`, `is ambiguous`},
		{money, `"(5)"`, `is ambiguous`},
		{money, `"-"`, `is ambiguous`},
		{money, `"£9.90"`, `is ambiguous`},
		{money, `"¥100"`, `is ambiguous`},
		{money, `"9.90\r"`, `is ambiguous`},
		{money, `"1\u00a0234"`, `is ambiguous`},
		{money, `"(12.50) EUR"`, `is ambiguous`},
		{money, `"N/A"`, `is ambiguous`},
		{money, `""`, `is ambiguous`},
		{money, `" 1,200.50"`, `is ambiguous`},
		{money, `"9.90", "x": NaN`, `invalid character 'N'`},
		{`["null", ` + money + `]`, `{"bytes": "-9.90"}`, `is ambiguous`},
		{`{"type": "array", "items": ` + money + `}`, `[1, "2"]`, `f[1]: "2" is ambiguous`},
		{`"double"`, `null`, `f: a double cannot be null`},
		{`{"type": "map", "values": "float"}`, `{"a": null}`, `f.a: a float cannot be null`},
		{`"float"`, `1e40`, `f: 1e40 is too large for a float`},
		{`"float"`, `-4` + strings.Repeat("0", 38), `is too large for a float`},
		{`"float"`, `3.4028235e38`, `{"f":3.4028235e+38}`},
		{`["null", "double"]`, `1e400`, `is too large for a double`},
		{`["null", "double"]`, `1e40`, `{"f":1e+40}`},
		{`["float", "double"]`, `1e40`, `{"f":{"double":1e+40}}`},
		{`["float", "double"]`, `{"float": 1e40}`, `is too large for a float`},
		{`{"type": "map", "values": ` + date + `}`, "{\"M\xfcller\": \"2026-12-24\"}", `is not valid UTF-8`},
		{millis, `"2026-12-24T10:30:00+01:00"`, `"2026-12-24T09:30:00.000000Z"`},
		{millis, `"2026-12-24 09:30:00.25Z"`, `"2026-12-24T09:30:00.250000Z"`},
		{millis, `"2026-12-24T09:30:00"`, `has no time zone`},
		{millis, `"2026-12-24T09:30:00.0001Z"`, `is more precise than timestamp-millis`},
		{logical("long", "timestamp-nanos"), `"2300-01-01T00:00:00Z"`, `is outside the range`},
		{logical("long", "local-timestamp-millis"), `"2026-12-24T09:30:00+01:00"`, `is no local-timestamp-millis`},
		{date, `"12/24/2026"`, `is no date; write it as "2026-12-24"`},
		{`["long", ` + date + `]`, `"2022-01-08"`, `{"int":"2022-01-08"}`},
		{twins, `{"B": {"at": "2026-12-24T09:30:00Z"}}`, `{"B":{"at":"2026-12-24T09:30:00.000000Z"}}`},
	} {
		s := New(avro.MustParse(record(c.schema)))
		got, err := s.Encode(nil, []byte(`{"f":`+c.text+`}`), new(work.Account))
		if err == nil {
			got, err = s.Append(nil, got, exact, new(work.Account))
		}
		if result := fmt.Sprintf("%s %v", got, err); !strings.Contains(result, c.want) {
			t.Errorf("%s of %s gives %s; want %s", c.text, c.schema, result, c.want)
		}
	}
}

func TestARowHasNoNumberForADate(t *testing.T) {
	s := New(avro.MustParse(record(`["null", ` + date + `]`)))
	for text, refused := range map[string]bool{`20261224`: true, `46380`: true, `"2026-12-24"`: false, `null`: false} {
		if _, err := s.EncodeRow(nil, []byte(`{"f":`+text+`}`), new(work.Account)); (err != nil) != refused {
			t.Errorf("%s gives %v", text, err)
		}
	}
}

func TestTheTagsOfUnionsAreCharged(t *testing.T) {
	text := []byte("[" + strings.Repeat("1,", 20_000) + "1]")
	for _, items := range []string{`"int"`, `["null", "int"]`, `["string", "int"]`} {
		s, account := New(avro.MustParse(`{"type": "array", "items": `+items+`}`)), new(work.Account)
		allocated := testrun.Allocated(func() {
			if _, err := s.EncodeAvro(nil, text, account); err != nil {
				t.Error(err)
			}
		})
		if allocated > 4*account.Used() { // a slice that grows leaves garbage
			t.Errorf("an array of %s allocates %d bytes, and %d are charged", items, allocated, account.Used())
		}
		record, _ := s.EncodeAvro(nil, text, new(work.Account))
		account = new(work.Account)
		if allocated = testrun.Allocated(func() { s.Append(nil, record, exact, account) }); allocated > 4*account.Used() {
			t.Errorf("writing an array of %s allocates %d bytes, and %d are charged", items, allocated, account.Used())
		}
	}
}

// FuzzEncode checks that what Encode accepts is written as JSON that is read back as the same value.
func FuzzEncode(f *testing.F) {
	var schemas []*Schema
	for i, c := range forms {
		schemas = append(schemas, New(avro.MustParse(c.schema)))
		f.Add(uint8(i), []byte(c.ours))
	}
	f.Fuzz(func(t *testing.T, pick uint8, text []byte) {
		s := schemas[int(pick)%len(schemas)]
		once := func(text []byte) ([]byte, error) {
			account := work.Account{Bytes: 1 << 20}
			record, err := s.Encode(nil, text, &account)
			if err != nil {
				return nil, err
			}
			return s.Append(nil, record, exact, &account)
		}
		first, err := once(text)
		if err != nil {
			return
		}
		if second, err := once(first); !json.Valid(first) || !bytes.Equal(first, second) {
			t.Errorf("%s is written as %s, and that as %s, %v", text, first, second, err)
		}
	})
}
