package convert

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/millrace-io/millrace/connect"
)

// Numbers and booleans in the bytes of Kafka's serializers: the highest byte first.
var (
	Boolean = number("Boolean", connect.BoolSchema, 1)
	Short   = number("Short", connect.Int16Schema, 2)
	Integer = number("Integer", connect.Int32Schema, 4)
	Long    = number("Long", connect.Int64Schema, 8)
	Float   = number("Float", connect.Float32Schema, 4)
	Double  = number("Double", connect.Float64Schema, 8)
)

func number(name string, schema *connect.Schema, size int) connect.ConverterClass {
	converter := numberConverter{name + "Converter", schema, optional(schema), size}
	return connect.ConverterClass{
		Class: "org.apache.kafka.connect.converters." + converter.name, Version: version,
		Doc: fmt.Sprintf("The %[2]d-byte binary encoding of %[1]s.", schema.Type(), size),
		New: func(connect.Config, connect.Use) (connect.Converter, error) { return converter, nil },
	}
}

type numberConverter struct {
	name             string
	schema, optional *connect.Schema
	size             int
}

func (c numberConverter) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	d := connect.Datum{Schema: c.optional}
	if data == nil {
		return d, nil
	}
	if len(data) != c.size {
		return d, fmt.Errorf("%s reads %d bytes, and was given %d", c.name, c.size, len(data))
	}
	switch c.schema.Type() {
	case connect.TypeBoolean:
		if data[0] > 1 {
			return d, fmt.Errorf("%s reads 0 or 1, and was given %d", c.name, data[0])
		}
		d.Value = connect.BoolValue(data[0] == 1)
	case connect.TypeInt16:
		d.Value = connect.Int16Value(int16(binary.BigEndian.Uint16(data)))
	case connect.TypeInt32:
		d.Value = connect.Int32Value(int32(binary.BigEndian.Uint32(data)))
	case connect.TypeInt64:
		d.Value = connect.Int64Value(int64(binary.BigEndian.Uint64(data)))
	case connect.TypeFloat32:
		d.Value = connect.Float32Value(math.Float32frombits(binary.BigEndian.Uint32(data)))
	case connect.TypeFloat64:
		d.Value = connect.Float64Value(math.Float64frombits(binary.BigEndian.Uint64(data)))
	}
	return d, nil
}

func (c numberConverter) Encode(dst []byte, _ string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	if d.IsNull() {
		return nil, nil
	}
	if d.Type() != c.schema.Type() {
		return nil, wrongType(d, c.name)
	}
	switch c.schema.Type() {
	case connect.TypeBoolean:
		if d.Value.Bool() {
			return append(dst, 1), nil
		}
		return append(dst, 0), nil
	case connect.TypeInt16:
		return binary.BigEndian.AppendUint16(dst, uint16(d.Value.Int())), nil
	case connect.TypeInt32:
		return binary.BigEndian.AppendUint32(dst, uint32(d.Value.Int())), nil
	case connect.TypeInt64:
		return binary.BigEndian.AppendUint64(dst, uint64(d.Value.Int())), nil
	case connect.TypeFloat32:
		return binary.BigEndian.AppendUint32(dst, math.Float32bits(float32(d.Value.Float()))), nil
	}
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(d.Value.Float())), nil
}
