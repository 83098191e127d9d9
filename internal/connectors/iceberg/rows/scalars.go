package rows

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"
	"uuid"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/digits"
)

// The errors have no value of the record, because they appear in the status of the task.
var (
	errOtherType = errors.New("cannot hold a value of this type")
	errDigits    = errors.New("cannot hold all digits of the number")
)

// converter turns a value that is not null into one of its column's scalarSchema.
type converter func(m *Mapper, c *column, d connect.Datum) (connect.Value, error)

func converterOf(f schema.Field) converter {
	switch kind := f.Type.Kind; {
	case isJSON(f):
		return toJSON
	case kind == schema.String:
		return toText
	case kind == schema.Boolean:
		return toBoolean
	case kind == schema.Int, kind == schema.Long:
		return toInteger
	case kind == schema.Float, kind == schema.Double:
		return toFloat
	case kind == schema.Decimal:
		return toDecimal
	case kind == schema.UUID:
		return toUUID
	case kind == schema.Binary, kind == schema.Fixed:
		return toBytes
	}
	return toTime
}

func toBoolean(_ *Mapper, _ *column, d connect.Datum) (connect.Value, error) {
	if d.Type() != connect.TypeBoolean {
		return connect.Value{}, errOtherType
	}
	return d.Value, nil
}

func toInteger(m *Mapper, c *column, d connect.Datum) (connect.Value, error) {
	n := d.Int()
	if !isInteger(d.Value) {
		exact, is := numberOf(d, m.digits[:0])
		if !is {
			return connect.Value{}, errOtherType
		}
		if !exact.unscaled(&m.unscaled, len("9223372036854775807"), 0) || !m.unscaled.IsInt64() {
			return connect.Value{}, errDigits
		}
		n = m.unscaled.Int64()
	} else if d.SubMillis() != 0 {
		m.cut(c)
	}
	if c.field.Type.Kind == schema.Long {
		return connect.Int64Value(n), nil
	}
	if n != int64(int32(n)) {
		return connect.Value{}, errDigits
	}
	return connect.Int32Value(int32(n)), nil
}

// toFloat accepts a number if the float is printed as the same number.
func toFloat(m *Mapper, c *column, d connect.Datum) (connect.Value, error) {
	v, f := d.Value, d.Float()
	switch {
	case isFloat(v):
	case isInteger(v):
		if !holdsInteger(f, v.Int()) {
			return v, errDigits
		}
	default:
		text, _ := toText(m, c, d)
		if _, is := numberOf(d, m.digits[:0]); !is {
			return v, errOtherType
		}
		v = connect.NumberValue([]byte(text.Str()))
		f = v.Float()
	}
	if digits.Rounds(v) {
		return v, errDigits
	}
	if c.field.Type.Kind == schema.Double {
		return connect.Float64Value(f), nil
	}
	narrow := float64(float32(f))
	if narrow != f && !math.IsNaN(f) && (isInteger(v) || !logical.FloatReproduces(strconv.AppendFloat(m.digits[:0], f, 'e', -1, 64), narrow, 32)) {
		return v, errDigits
	}
	return connect.Float32Value(float32(f)), nil
}

func toDecimal(m *Mapper, c *column, d connect.Datum) (connect.Value, error) {
	t := &c.field.Type
	if d.Schema != nil && d.Schema.IsDecimal() && d.Schema.Scale() == t.Scale && len(d.Bytes()) > 0 {
		return d.Value, nil // the layout checks the precision
	}
	n, is := numberOf(d, m.digits[:0])
	if !is {
		return connect.Value{}, errOtherType
	}
	if !n.unscaled(&m.unscaled, t.Precision, t.Scale) {
		return connect.Value{}, errDigits
	}
	return connect.DecimalValue(&m.unscaled), nil
}

func toUUID(_ *Mapper, _ *column, d connect.Datum) (connect.Value, error) {
	if d.Type() == connect.TypeBytes {
		return d.Value, nil
	}
	id, err := uuid.Parse(d.Str())
	if err != nil {
		return connect.Value{}, errOtherType
	}
	return connect.BytesValue(id[:]), nil
}

func toBytes(_ *Mapper, _ *column, d connect.Datum) (connect.Value, error) {
	switch {
	case d.Type() == connect.TypeBytes && logical.Of(d.Schema).Kind != logical.Decimal:
		return d.Value, nil
	case d.Type() == connect.TypeString && d.Schema != nil:
		return connect.BytesValue([]byte(d.Str())), nil
	case d.Type() == connect.TypeString:
		decoded, err := base64.StdEncoding.DecodeString(d.Str())
		if err != nil {
			return connect.Value{}, fmt.Errorf("%w, unless it is in base64", errOtherType)
		}
		return connect.BytesValue(decoded), nil
	}
	return connect.Value{}, errOtherType
}

// toText keeps a string, and gives any other value its exact text.
func toText(_ *Mapper, _ *column, d connect.Datum) (connect.Value, error) {
	if d.Type() == connect.TypeString {
		return d.Value, nil
	}
	if at, is := d.Time(); is {
		return connect.StringValue(string(logical.Of(d.Schema).AppendISO(nil, at))), nil
	}
	if _, _, isDecimal := d.Decimal(); d.Type() == connect.TypeBytes && !isDecimal {
		return connect.Value{}, errOtherType
	}
	return connect.StringValue(string(appendJSON(nil, d))), nil
}

func toJSON(_ *Mapper, _ *column, d connect.Datum) (connect.Value, error) {
	if logical.Of(d.Schema).Kind == logical.JSON {
		return d.Value, nil
	}
	return connect.StringValue(string(appendJSON(nil, d))), nil
}

// appendJSON differs from [connect.Value.AppendJSON] in keeping the order of members, and in having decimals as numbers and times as text.
func appendJSON(dst []byte, d connect.Datum) []byte {
	if text, is := d.Encoded(); is {
		return append(dst, text...)
	}
	if unscaled, scale, is := d.Decimal(); is {
		return append(dst, connect.DecimalText(unscaled, scale)...)
	}
	if at, is := d.Time(); is && d.Type() != connect.TypeString {
		return append(logical.Of(d.Schema).AppendISO(append(dst, '"'), at), '"')
	}
	comma := ""
	switch d.Type() {
	case connect.TypeArray:
		dst = append(dst, '[')
		for _, item := range d.Items() {
			dst, comma = appendJSON(append(dst, comma...), connect.Datum{Schema: valuesOf(d.Schema), Value: item}), ","
		}
		return append(dst, ']')
	case connect.TypeStruct, connect.TypeMap:
		dst = append(dst, '{')
		for key, value := range membersOf(d) {
			name := key.Str()
			if key.Type() != connect.TypeString {
				name = string(appendJSON(nil, key))
			}
			dst = connect.AppendJSONString(append(dst, comma...), name)
			dst, comma = appendJSON(append(dst, ':'), value), ","
		}
		return append(dst, '}')
	}
	return d.AppendJSON(dst)
}
