package decode

import (
	"maps"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

func TestEveryFormatDeclaresTheTypesThatComparisonsNeed(t *testing.T) {
	type declared struct {
		connect.Datum
		kind    logical.Kind
		storage plan.Storage // StoredOther: any
	}
	columns := []declared{
		{connect.Float64(1), logical.None, plan.StoredFloat},
		{connect.Datum{Schema: connect.BytesSchema, Value: connect.BytesValue([]byte{1})}, logical.None, plan.StoredBytes},
	}
	for meaning := range logical.All() {
		if meaning.IsTemporal() || meaning.Kind == logical.Duration || meaning.Kind == logical.Decimal || meaning.Kind == logical.JSON {
			columns = append(columns, declared{columnOf(meaning).Datum, meaning.Kind, plan.StoredOther})
		}
	}
	dates := connect.Datum{Schema: connect.ArrayOf(connect.DateSchema), Value: connect.ArrayValue(connect.Int32Value(1))}
	for _, class := range []connect.ConverterClass{convert.JSON, convert.Avro, convert.JSONSchema, convert.Protobuf} {
		for _, c := range append(columns, declared{dates, logical.None, plan.StoredArray}) {
			d, data, headers := through(t, class, c.Datum)
			meaning, storage := maps.Collect(d.Read(ValuePart, data, headers).Type.Members())["v"].Meaning()
			if meaning.Kind != c.kind || c.storage != plan.StoredOther && storage != c.storage {
				t.Errorf("%s: %s is declared as %q with the storage %d", class.Class, c.Schema, meaning.Name, storage)
			}
		}
	}
}
