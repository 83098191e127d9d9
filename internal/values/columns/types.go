package columns

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace-io/millrace/connect"
)

// columnType is Parquet's type of a column.
type columnType struct {
	physical format.Type
	logical  format.LogicalTypeValue // may be nil
	length   int                     // of a FixedLenByteArray
}

func integer(bits int8) columnType {
	t := columnType{physical: format.Int32, logical: &format.IntType{BitWidth: bits, IsSigned: true}}
	if bits > 32 {
		t.physical = format.Int64
	}
	return t
}

var (
	inMillis = format.TimeUnit{Value: &format.MilliSeconds{}}
	inMicros = format.TimeUnit{Value: &format.MicroSeconds{}}
	inNanos  = format.TimeUnit{Value: &format.NanoSeconds{}}
)

func instant(unit format.TimeUnit) columnType {
	return columnType{physical: format.Int64, logical: &format.TimestampType{IsAdjustedToUTC: true, Unit: unit}}
}

func localTimestamp(unit format.TimeUnit) columnType {
	return columnType{physical: format.Int64, logical: &format.TimestampType{Unit: unit}}
}

func timeOfDay(unit format.TimeUnit) columnType {
	t := columnType{physical: format.Int64, logical: &format.TimeType{Unit: unit}}
	if unit == inMillis {
		t.physical = format.Int32
	}
	return t
}

// order returns the comparison of two values of the type, or nil if its columns have no bounds. Text and bytes have none, because the
// footer would keep two whole values of each row group, which can be most of a file.
func (t columnType) order() func(a, b []byte) int {
	switch t.physical {
	case format.Boolean:
		return bytes.Compare
	case format.Int32:
		return func(a, b []byte) int {
			return cmp.Compare(int32(binary.LittleEndian.Uint32(a)), int32(binary.LittleEndian.Uint32(b)))
		}
	case format.Int64:
		return func(a, b []byte) int {
			return cmp.Compare(int64(binary.LittleEndian.Uint64(a)), int64(binary.LittleEndian.Uint64(b)))
		}
	case format.Float, format.Double:
		return func(a, b []byte) int { return cmp.Compare(floatOf(a), floatOf(b)) }
	case format.FixedLenByteArray:
		if !t.isDecimal() {
			return nil
		}
		// Two's complement, with the high byte first.
		return func(a, b []byte) int { return cmp.Or(cmp.Compare(int8(a[0]), int8(b[0])), bytes.Compare(a, b)) }
	}
	return nil
}

func (t columnType) isDecimal() bool {
	_, is := t.logical.(*format.DecimalType)
	return is
}

func (t columnType) isFloat() bool { return t.physical == format.Float || t.physical == format.Double }

func floatOf(value []byte) float64 {
	if len(value) == 4 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(value)))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(value))
}

// describe returns the schema as the footer has it, depth first, and the path of each column.
func (l *Layout) describe() (elements []format.SchemaElement, paths [][]string) {
	var add func(n *node, name string, path []string)
	add = func(n *node, name string, path []string) {
		path = append(path[:len(path):len(path)], name)
		e := format.SchemaElement{Name: name, RepetitionType: thrift.New(format.Required)}
		if n.schema.IsOptional() {
			e.RepetitionType.Set(format.Optional)
		}
		if l.typing == ForIceberg {
			e.FieldID = int32(fieldID(n.schema))
		}
		// A list or a map has one repeated group, whose fields are the parts.
		repeat := func(logical format.LogicalTypeValue, group string) []string {
			annotate(&e, logical)
			e.NumChildren.Set(1)
			elements = append(elements, e, format.SchemaElement{
				Name: group, RepetitionType: thrift.New(format.Repeated), NumChildren: thrift.New(int32(len(n.parts))),
			})
			return append(path, group)
		}
		switch {
		case n.parts == nil:
			annotate(&e, n.column.logical)
			e.Type.Set(n.column.physical)
			if n.column.length > 0 {
				e.TypeLength.Set(int32(n.column.length))
			}
			elements, paths = append(elements, e), append(paths, path)
			return
		case n.schema.Type() == connect.TypeArray:
			add(n.parts[0], "element", repeat(&format.ListType{}, "list"))
			return
		case n.schema.Type() == connect.TypeMap:
			path = repeat(&format.MapType{}, "key_value")
		default:
			e.NumChildren.Set(int32(len(n.parts)))
			elements = append(elements, e)
		}
		for _, part := range n.parts {
			add(part, part.name, path)
		}
	}
	elements = []format.SchemaElement{{Name: "record", NumChildren: thrift.New(int32(len(l.top)))}}
	for _, n := range l.top {
		add(n, n.name, nil)
	}
	return elements, paths
}

// annotate sets a logical type, and the converted type that older readers take for it.
func annotate(e *format.SchemaElement, logical format.LogicalTypeValue) {
	e.LogicalType.Value = logical
	byUnit := func(unit format.TimeUnit, ofMillis, ofMicros deprecated.ConvertedType) {
		switch unit {
		case inMillis:
			e.ConvertedType.Set(ofMillis)
		case inMicros:
			e.ConvertedType.Set(ofMicros)
		}
	}
	switch t := logical.(type) {
	case *format.StringType:
		e.ConvertedType.Set(deprecated.UTF8)
	case *format.ListType:
		e.ConvertedType.Set(deprecated.List)
	case *format.MapType:
		e.ConvertedType.Set(deprecated.Map)
	case *format.DateType:
		e.ConvertedType.Set(deprecated.Date)
	case *format.IntType:
		e.ConvertedType.Set(convertedIntegers[t.BitWidth])
	case *format.TimeType:
		byUnit(t.Unit, deprecated.TimeMillis, deprecated.TimeMicros)
	case *format.TimestampType:
		byUnit(t.Unit, deprecated.TimestampMillis, deprecated.TimestampMicros)
	case *format.DecimalType:
		e.ConvertedType.Set(deprecated.Decimal)
		e.Scale.Set(t.Scale)
		e.Precision.Set(t.Precision)
	}
}

var convertedIntegers = map[int8]deprecated.ConvertedType{8: deprecated.Int8, 16: deprecated.Int16, 32: deprecated.Int32, 64: deprecated.Int64}
