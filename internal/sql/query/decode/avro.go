package decode

import (
	"sync"

	"github.com/twmb/avro"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

func (d *Decoder) avroCodec(schema *avroformat.Schema) codec {
	decoder := sync.OnceValue(func() *avrojson.Decoder { return avrojson.NewDecoder(schema, d.avroForm()) })
	return func(_ []int, payload []byte) ([]byte, error) { return decoder().JSON(payload, &d.Account) }
}

func (d *Decoder) avroForm() avrojson.Form {
	return avrojson.Form{Quote: plan.AppendQuoted, Value: d.avroValue, SortQuoted: true}
}

func (d *Decoder) avroValue(t avroformat.Type) avrojson.Value {
	switch kind, meaning := t.Kind(), t.Meaning(); {
	case kind == "int" && meaning.IsTemporal():
		return func(w *avrojson.Writer) { w.B = appendCount(w.B, meaning.Type, w.Int(), ForConditions) }
	case kind == "long" && meaning.IsTemporal():
		return func(w *avrojson.Writer) { w.B = appendCount(w.B, meaning.Type, w.Long(), ForConditions) }
	case kind == "float":
		return func(w *avrojson.Writer) { w.B = plan.AppendFloat(w.B, float64(w.Float()), 32) }
	case kind == "double":
		return func(w *avrojson.Writer) { w.B = plan.AppendFloat(w.B, w.Double(), 64) }
	case kind == "string" && changesText(meaning.Type):
		return func(w *avrojson.Writer) { w.B = appendText(w.B, meaning.Type, string(w.Bytes())) }
	case kind == "bytes", kind == "fixed":
		return func(w *avrojson.Writer) { w.B = appendAvroBytes(w.B, &w.Cursor, meaning, w.Content(t)) }
	case !d.KeepParts && isVariableDecimal(t):
		return func(w *avrojson.Writer) {
			scale := w.Int()
			w.B = appendDecimal(w.B, w.Bytes(), int(scale))
		}
	}
	return nil
}

func appendAvroBytes(b []byte, c *avroformat.Cursor, meaning avroformat.Meaning, v []byte) []byte {
	switch {
	case c.Failed():
		return b
	case meaning.BigDecimal:
		unscaled, scale, err := avroformat.SplitBigDecimal(v)
		if err != nil {
			c.Fail(err)
		}
		return appendDecimal(b, unscaled, scale)
	case meaning.Kind == logical.Decimal:
		return appendDecimal(b, v, meaning.Scale)
	case meaning.Kind == logical.UUID:
		return avrojson.AppendUUID(b, v)
	case meaning.Duration:
		return plan.AppendQuoted(b, avro.DurationFromBytes(v).String())
	}
	return appendBytes(b, v)
}

func isVariableDecimal(t avroformat.Type) bool {
	if t.Meaning().Type != logical.VariableScaleDecimal {
		return false
	}
	fields := ""
	for name, field := range t.Fields() {
		fields += name + " " + field.Kind() + ";"
	}
	return fields == "scale int;value bytes;"
}
