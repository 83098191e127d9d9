package avrojson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/work"
)

func annotated(base, name string) string {
	return fmt.Sprintf(`{"type": %q, "logicalType": %q}`, base, name)
}

func record(field string) string {
	return `{"type": "record", "name": "R", "fields": [{"name": "f", "type": ` + field + `}]}`
}

const money = `{"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}`

const fixedUUID = `{"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"}`

var (
	date   = annotated("int", "date")
	millis = annotated("long", "timestamp-millis")
)

// forms has a value of each logical type in Avro's JSON and in that of this package.
var forms = []struct{ schema, avro, ours string }{
	{money, `"\u0007\u00c6"`, `19.90`},
	{money, `"\u00ff"`, `-0.01`},
	{`{"type": "fixed", "name": "M", "size": 3, "logicalType": "decimal", "precision": 6, "scale": 0}`, `"\u0000\u0001\u0000"`, `256`},
	{annotated("bytes", "big-decimal"), `"\u0002\u000f\u0002"`, `1.5`},
	{date, `19000`, `"2022-01-08"`},
	{date, `-1`, `"1969-12-31"`},
	{date, `2147483647`, `2147483647`},
	{annotated("int", "time-millis"), `34200001`, `"09:30:00.001000"`},
	{annotated("int", "time-millis"), `86400000`, `86400000`},
	{annotated("long", "time-micros"), `1`, `"00:00:00.000001"`},
	{millis, `1641634200000`, `"2022-01-08T09:30:00.000000Z"`},
	{millis, `-1`, `"1969-12-31T23:59:59.999000Z"`},
	{millis, `9223372036854775807`, `9223372036854775807`},
	{annotated("long", "timestamp-micros"), `1`, `"1970-01-01T00:00:00.000001Z"`},
	{annotated("long", "timestamp-nanos"), `1`, `"1970-01-01T00:00:00.000000001Z"`},
	{annotated("long", "local-timestamp-millis"), `1`, `"1970-01-01T00:00:00.001000"`},
	{annotated("long", "local-timestamp-micros"), `1`, `"1970-01-01T00:00:00.000001"`},
	{annotated("long", "local-timestamp-nanos"), `1`, `"1970-01-01T00:00:00.000000001"`},
	{`{"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"}`, `"0123456789abcdef"`, `"30313233-3435-3637-3839-616263646566"`},
	{`{"type": "fixed", "name": "D", "size": 12, "logicalType": "duration"}`, `"0123456789ab"`, `"0123456789ab"`},
	{annotated("string", "date"), `"5"`, `"5"`},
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
	{`[` + annotated("int", "time-millis") + `, ` + annotated("long", "time-micros") + `]`, `{"long":1}`, `{"long":"00:00:00.000001"}`},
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
	{`["float", "double"]`, `{"float":0.1}`, `{"float":0.1}`},
	{`["long", "double"]`, `{"double":-0.0}`, `{"double":-0}`},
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
		s, ours := schemaOf(t, record(c.schema)), `{"f":`+c.ours+`}`
		var v any
		if err := parsed.DecodeJSON([]byte(`{"f":`+c.avro+`}`), &v, avro.TaggedUnions()); err != nil {
			t.Fatalf("%s: %v", c.avro, err)
		}
		want, err := parsed.Encode(v)
		if err != nil {
			t.Fatalf("%s: %v", c.avro, err)
		}
		if got, err := s.Plain(want, new(work.Account)); string(got) != ours {
			t.Errorf("%s of %s is written as %s, %v; want %s", c.avro, c.schema, got, err, ours)
		}
		if got, err := s.Encode(nil, []byte(ours), new(work.Account)); !bytes.Equal(got, want) || err != nil {
			t.Errorf("%s of %s is read as %x, %v; want %x", c.ours, c.schema, got, err, want)
		}
		own := []byte(`{"f":` + c.avro + `}`)
		if got, err := s.EncodeAvro(nil, own, new(work.Account)); !bytes.Equal(got, want) || err != nil {
			t.Errorf("%s of %s is read as %x, %v; want %x", c.avro, c.schema, got, err, want)
		}
		raw := (s.decimal || strings.Contains(c.schema, "uuid")) && c.avro != c.ours
		if got, err := s.Encode(nil, own, new(work.Account)); (err != nil) != raw || !raw && !bytes.Equal(got, want) {
			t.Errorf("Avro's %s of %s is read as %x, %v; want %x, or a refusal of raw bytes", c.avro, c.schema, got, err, want)
		}
	}
}

func TestWhatPeopleWrite(t *testing.T) {
	twins := `[{"type": "record", "name": "A", "fields": [{"name": "at", "type": "long"}]},
		{"type": "record", "name": "B", "fields": [{"name": "at", "type": ` + millis + `}]}]`
	for _, c := range []struct{ schema, text, want string }{
		{money, `9.9`, `{"f":9.90}`},
		{money, `9.999`, `scale`},
		{money, `"9.90"`, `f: "9.90" is text, and the field is a decimal`},
		{money, `"TBD"`, `is text`},
		{money, `"NA"`, `is text`},
		{money, `"?"`, `is text`},
		{money, `""`, `is text`},
		{money, `"\u0007\u00c6"`, `is text`},
		{money, `null`, `f: a decimal cannot be null`},
		{annotated("bytes", "big-decimal"), `"TBD"`, `is text`},
		{`[` + money + `, "string"]`, `"TBD"`, `{"f":{"string":"TBD"}}`},
		{`[` + money + `, "double"]`, `"NaN"`, `{"f":{"double":"NaN"}}`},
		{`[` + money + `, ` + date + `]`, `"2022-01-08"`, `{"f":{"int":"2022-01-08"}}`},
		{`[{"type": "fixed", "name": "F", "size": 2}, ` + money + `]`, `"TBD"`, `is text`},
		{fixedUUID, `"not yet assigned"`, `is no UUID`},
		{`[` + fixedUUID + `, "string"]`, `"not yet assigned"`, `{"f":{"string":"not yet assigned"}}`},
		{`{"type": "fixed", "name": "D", "size": 12, "logicalType": "duration"}`, `"P1Y2M3DT4H5M"`, `is no duration`},
		{`"float"`, `1234567.89`, `f: 1234567.89 would be rounded to 1234567.9, because the field is a float`},
		{`"float"`, `16777217`, `would be rounded to 16777216`},
		{`"float"`, `1e-50`, `would be rounded to 0`},
		{`"float"`, `0.1`, `{"f":0.1}`},
		{`"float"`, `0.10000000149011612`, `{"f":0.1}`},
		{`["null", "double"]`, `9007199254740993`, `would be rounded to 9007199254740992`},
		{`"double"`, `0.10000000000000001`, `{"f":0.1}`},
		{`"double"`, `0.100000000000000000000`, `{"f":0.1}`},
		{`["float", "double"]`, `0.123456789012345678901`, `because the field is a double`},
		{millis, `"2026-12-24T09:30:00.0000000001Z"`, `is more precise than timestamp-millis`},
		{money, `"9.90", "x": NaN`, `invalid character 'N'`},
		{`["null", ` + money + `]`, `{"bytes": "-9.90"}`, `is text`},
		{`{"type": "array", "items": ` + money + `}`, `[1, "2"]`, `f[1]: "2" is text`},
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
		{annotated("long", "timestamp-nanos"), `"2300-01-01T00:00:00Z"`, `is outside the range`},
		{annotated("long", "local-timestamp-millis"), `"2026-12-24T09:30:00+01:00"`, `is no local-timestamp-millis`},
		{date, `"12/24/2026"`, `is no date; write it as "2026-12-24"`},
		{`["long", ` + date + `]`, `"2022-01-08"`, `{"int":"2022-01-08"}`},
		{twins, `{"B": {"at": "2026-12-24T09:30:00Z"}}`, `{"B":{"at":"2026-12-24T09:30:00.000000Z"}}`},
		{`["null", {"type": "map", "values": ` + date + `}]`, `{"": "2022-01-08"}`, `{"f":{"":"2022-01-08"}}`},
	} {
		s := schemaOf(t, record(c.schema))
		got, err := s.Encode(nil, []byte(`{"f":`+c.text+`}`), new(work.Account))
		if err == nil {
			got, err = s.Plain(got, new(work.Account))
		}
		if result := fmt.Sprintf("%s %v", got, err); !strings.Contains(result, c.want) {
			t.Errorf("%s of %s gives %s; want %s", c.text, c.schema, result, c.want)
		}
	}
}

func TestARowHasNoNumberForADate(t *testing.T) {
	s := schemaOf(t, record(`["null", `+date+`]`))
	for text, refused := range map[string]bool{`20261224`: true, `46380`: true, `"2026-12-24"`: false, `null`: false} {
		if _, err := s.EncodeRow(nil, []byte(`{"f":`+text+`}`), new(work.Account)); (err != nil) != refused {
			t.Errorf("%s gives %v", text, err)
		}
	}
}

func TestTheTagsOfUnionsAreCharged(t *testing.T) {
	text := []byte("[" + strings.Repeat("1,", 20_000) + "1]")
	for _, items := range []string{`"int"`, `["null", "int"]`, `["string", "int"]`} {
		s, account := schemaOf(t, `{"type": "array", "items": `+items+`}`), new(work.Account)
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
		if allocated = testrun.Allocated(func() { s.Plain(record, account) }); allocated > 4*account.Used() {
			t.Errorf("writing an array of %s allocates %d bytes, and %d are charged", items, allocated, account.Used())
		}
	}
}

// FuzzEncode checks that what Encode accepts is written as JSON that is read back as the same value.
func FuzzEncode(f *testing.F) {
	var schemas []*Schema
	for i, c := range forms {
		schemas = append(schemas, schemaOf(f, c.schema))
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
			return s.Plain(record, &account)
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
