package protoread

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Value is a value of a field, or an element of a list.
type Value struct {
	// Bits is an unsigned integer, or 1 for true. Int and Float read the other numbers.
	Bits uint64
	// Bytes is a string, bytes or a message. It is a part of the record or of the schema, so nobody may change it.
	Bytes []byte

	absent bool // it stands for a message that is not set, which need not have its required fields
}

// Int returns a signed integer, or the number of an enum's value.
func (v Value) Int() int64 { return int64(v.Bits) }

// Float returns a float or a double.
func (v Value) Float() float64 { return math.Float64frombits(v.Bits) }

// IsZero reports whether a value is that which a field without presence leaves out.
func (v Value) IsZero() bool { return v.Bits == 0 && len(v.Bytes) == 0 }

func valueOf(v protoreflect.Value) Value {
	switch typed := v.Interface().(type) {
	case bool:
		return Value{Bits: protowire.EncodeBool(typed)}
	case int32, int64:
		return Value{Bits: uint64(v.Int())}
	case uint32, uint64:
		return Value{Bits: v.Uint()}
	case float32, float64:
		return Value{Bits: math.Float64bits(v.Float())}
	case protoreflect.EnumNumber:
		return Value{Bits: uint64(typed)}
	case string:
		return Value{Bytes: []byte(typed)}
	case []byte:
		return Value{Bytes: typed}
	}
	return Value{}
}

// fromWire returns the Bits of a number as it is on the wire.
func (f *Field) fromWire(bits uint64) uint64 {
	switch f.Kind {
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind, protoreflect.EnumKind:
		return uint64(int32(bits))
	case protoreflect.Uint32Kind:
		return uint64(uint32(bits))
	case protoreflect.Sint32Kind:
		return uint64(protowire.DecodeZigZag(bits & math.MaxUint32))
	case protoreflect.Sint64Kind:
		return uint64(protowire.DecodeZigZag(bits))
	case protoreflect.BoolKind:
		return min(bits, 1)
	case protoreflect.FloatKind:
		return math.Float64bits(float64(math.Float32frombits(uint32(bits))))
	}
	return bits
}
