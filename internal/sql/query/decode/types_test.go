package decode

import (
	"maps"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

func TestEveryFormatDeclaresTheTypesThatComparisonsNeed(t *testing.T) {
	type declared struct {
		connect.Datum
		kind    logical.Kind
		storage plan.TypeID // TypeDynamic: any
	}
	columns := []declared{
		{connect.Int32(1), logical.None, plan.TypeInt},
		{connect.Int64(1), logical.None, plan.TypeBigint},
		{connect.Datum{Schema: connect.Float32Schema, Value: connect.Float32Value(1)}, logical.None, plan.TypeReal},
		{connect.String("a"), logical.None, plan.TypeString},
		{connect.Float64(1), logical.None, plan.TypeDouble},
		{connect.Datum{Schema: connect.BytesSchema, Value: connect.BytesValue([]byte{1})}, logical.None, plan.TypeBytea},
	}
	for meaning := range logical.All() {
		if meaning.IsTemporal() || meaning.Kind == logical.Duration || meaning.Kind == logical.Decimal || meaning.Kind == logical.JSON {
			columns = append(columns, declared{columnOf(meaning).Datum, meaning.Kind, plan.TypeDynamic})
		}
	}
	dates := connect.Datum{Schema: connect.ArrayOf(connect.DateSchema), Value: connect.ArrayValue(connect.Int32Value(1))}
	for _, class := range []connect.ConverterClass{convert.JSON, convert.Avro, convert.JSONSchema, convert.Protobuf} {
		for _, c := range append(columns, declared{dates, logical.None, plan.TypeArray}) {
			d, data, headers := through(t, class, c.Datum)
			meaning, storage := maps.Collect(d.Read(ValuePart, data, headers).Declared.Members())["v"].Meaning()
			if meaning.Kind != c.kind || c.storage != plan.TypeDynamic && storage != c.storage {
				t.Errorf("%s: %s is declared as %q with the storage %d", class.Class, c.Schema, meaning.Name, storage)
			}
		}
	}
}

// Kafka Connect's converter writes a ZonedTimestamp as a plain string.
func TestAStringOfAChangeEventInProtobufMayBeATime(t *testing.T) {
	for fields, want := range map[string]plan.TypeID{"string op = 2;": plan.TypeDynamic, "": plan.TypeString} {
		schema, err := protobuf.Parse(`syntax = "proto3"; message M { Row after = 1; `+fields+` message Row { string at = 1; } }`, nil)
		event := decoderOf(t, schema, err).Open([]byte(protobufPrefix + "\x0a\x03\x0a\x01a"))
		if got := plan.TypeOf(maps.Collect(plan.RowOf(event.Declared).Members())["at"]).ID; got != want {
			t.Errorf("with %q: got %s, want %s", fields, got, want)
		}
	}
}
