package decode

import (
	"strconv"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// AppendDatum appends the JSON that a decoder with the style ForConditions would make of a value of Connect, once a converter had written it.
func AppendDatum(b []byte, d connect.Datum) []byte {
	t := logical.Of(d.Schema)
	if unscaled, scale, is := d.Decimal(); is {
		if unscaled.BitLen() > 8*maxDecimalBytes {
			return appendBytes(b, unscaled.Bytes())
		}
		return appendScaled(b, unscaled, scale)
	}
	switch d.Type() {
	case connect.TypeInt32, connect.TypeInt64:
		if at, is := d.Time(); is && inCalendar(at) {
			return appendTime(b, t.Kind, at)
		}
		return appendCount(b, t, d.Int(), ForConditions)
	case connect.TypeInt8, connect.TypeInt16:
		return strconv.AppendInt(b, d.Int(), 10)
	case connect.TypeFloat32:
		return plan.AppendFloat(b, d.Float(), 32)
	case connect.TypeFloat64:
		if text, long := d.ExactNumber(); long {
			return append(b, text...)
		}
		return plan.AppendFloat(b, d.Float(), 64)
	case connect.TypeString:
		return appendText(b, t, d.Str())
	case connect.TypeBytes:
		return appendBytes(b, d.Bytes())
	case connect.TypeArray:
		b = append(b, '[')
		for i, item := range d.Items() {
			b = AppendDatum(separate(b, i), elementOf(d, item))
		}
		return append(b, ']')
	case connect.TypeMap:
		b = append(b, '{')
		var starts []int
		for i, e := range d.Entries() {
			b = separate(b, i)
			starts = append(starts, len(b))
			b = AppendDatum(append(plan.AppendQuoted(b, e.Key.String()), ':'), elementOf(d, e.Value))
		}
		if d.Schema != nil {
			b = sortMembers(b, starts)
		}
		return append(b, '}')
	case connect.TypeStruct:
		b = append(b, '{')
		for i, f := range d.StructSchema().Fields() {
			b = append(plan.AppendQuoted(separate(b, i), f.Name), ':')
			b = AppendDatum(b, connect.Datum{Schema: f.Schema, Value: d.StructFields()[i]})
		}
		return append(b, '}')
	}
	return d.AppendJSON(b)
}

// separate appends the comma before each element but the first.
func separate(b []byte, index int) []byte {
	if index > 0 {
		return append(b, ',')
	}
	return b
}

// elementOf returns an item of an array or a value of a map with its schema.
func elementOf(container connect.Datum, v connect.Value) connect.Datum {
	if container.Schema == nil {
		return connect.Datum{Value: v}
	}
	return connect.Datum{Schema: container.Schema.Values(), Value: v}
}
