package columns

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace-io/millrace/connect"
)

// This file has what a layout for Iceberg adds to the others (appendix A of Iceberg's specification).

const (
	fieldIDParam = "iceberg.field.id"
	lengthParam  = "length"
	uuidName     = "iceberg.uuid"
	fixedName    = "iceberg.fixed"
)

// WithFieldID returns the schema of a field, an item, a key or a value that has this id in its table.
func WithFieldID(s *connect.Schema, id int) *connect.Schema {
	return s.WithParam(fieldIDParam, strconv.Itoa(id))
}

func fieldID(s *connect.Schema) int {
	id, _ := strconv.Atoi(s.Param(fieldIDParam))
	return id
}

// UUID returns the schema of the 16 bytes of a UUID.
func UUID() *connect.Schema { return Fixed(16).Named(uuidName) }

// Fixed returns the schema of bytes that always have this length.
func Fixed(length int) *connect.Schema {
	return connect.BytesSchema.Named(fixedName).WithParam(lengthParam, strconv.Itoa(length))
}

// icebergScalar reports false for a schema whose column is the same as in other files.
func icebergScalar(s *connect.Schema) (scalar, bool) {
	switch {
	case s.Name() == uuidName:
		return fixed(s, &format.UUIDType{}), true
	case s.Name() == fixedName:
		return fixed(s, nil), true
	case s.IsDecimal():
		return narrowed(decimal(s)), true
	}
	return scalar{}, false
}

func fixed(s *connect.Schema, logical format.LogicalTypeValue) scalar {
	length, _ := strconv.Atoi(s.Param(lengthParam))
	return scalar{column: columnType{format.FixedLenByteArray, logical, length}, append: func(dst []byte, v connect.Value) ([]byte, error) {
		if len(v.Bytes()) != length {
			return dst, fmt.Errorf("the value has %d bytes, and its column has %d", len(v.Bytes()), length)
		}
		return appendBytes(dst, v)
	}}
}

// narrowed stores a decimal of up to 18 digits in an integer.
func narrowed(wide scalar) scalar {
	t, is := wide.column.logical.(*format.DecimalType)
	if !is || t.Precision > 18 {
		return wide
	}
	column, appendInt := columnType{physical: format.Int64, logical: t}, appendInt64
	if t.Precision <= 9 {
		column.physical, appendInt = format.Int32, appendInt32
	}
	return scalar{column: column, append: func(dst []byte, v connect.Value) ([]byte, error) {
		start := len(dst)
		dst, err := wide.append(dst, v)
		if err != nil {
			return dst, err
		}
		digits := dst[start+1:]
		n := int64(int8(digits[0]))
		for _, b := range digits[1:] {
			n = n<<8 | int64(b)
		}
		return appendInt(dst[:start], connect.Int64Value(n))
	}}
}

// shortestDecimal turns a value of a column of decimals into big-endian two's complement with as few bytes as possible.
func shortestDecimal(physical format.Type, value []byte) []byte {
	switch physical {
	case format.Int32:
		value = binary.BigEndian.AppendUint32(nil, binary.LittleEndian.Uint32(value))
	case format.Int64:
		value = binary.BigEndian.AppendUint64(nil, binary.LittleEndian.Uint64(value))
	}
	for len(value) > 1 && int8(value[0]) == int8(value[1])>>7 {
		value = value[1:]
	}
	return value
}
