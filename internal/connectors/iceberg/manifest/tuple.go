package manifest

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// tupleFormat turns the partitions of one manifest into Avro's records, and summarizes them.
type tupleFormat struct {
	types     []schema.Type
	names     []string
	avroType  string
	summaries []Summary
}

func newTupleFormat(spec *partition.Bound) *tupleFormat {
	f := &tupleFormat{types: spec.Types, summaries: []Summary{}}
	var fields []string
	for i, field := range spec.Spec.Fields {
		name := avroName(field.Name)
		for slices.Contains(f.names, name) {
			name += "_"
		}
		f.names, f.summaries = append(f.names, name), append(f.summaries, Summary{HasNaN: new(false)})
		fields = append(fields, optionalNamed(field.ID, name, avroTypeOf(spec.Types[i], field.ID)))
	}
	f.avroType = record("r102", fields...)
	return f
}

// avroName escapes what Avro does not allow in a name, as Iceberg's library does.
func avroName(name string) string {
	var b strings.Builder
	for i, c := range name {
		isDigit := c >= '0' && c <= '9'
		switch {
		case isDigit && i == 0:
			b.WriteString("_" + string(c))
		case isDigit, c == '_', c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z':
			b.WriteRune(c)
		default:
			fmt.Fprintf(&b, "_x%X", c)
		}
	}
	return b.String()
}

func avroTypeOf(t schema.Type, id int) string {
	fixed := func(size int, more string) string {
		return fmt.Sprintf(`{"type":"fixed","name":"fixed_%d","size":%d%s}`, id, size, more)
	}
	switch t.Kind {
	case schema.Date:
		return `{"type":"int","logicalType":"date"}`
	case schema.Time:
		return `{"type":"long","logicalType":"time-micros"}`
	case schema.Timestamp, schema.Timestamptz:
		return fmt.Sprintf(`{"type":"long","logicalType":"timestamp-micros","adjust-to-utc":%t}`, t.Kind == schema.Timestamptz)
	case schema.TimestampNs, schema.TimestamptzNs:
		return fmt.Sprintf(`{"type":"long","logicalType":"timestamp-nanos","adjust-to-utc":%t}`, t.Kind == schema.TimestamptzNs)
	case schema.Decimal:
		return fixed(schema.DecimalSize(t.Precision), fmt.Sprintf(`,"logicalType":"decimal","precision":%d,"scale":%d`, t.Precision, t.Scale))
	case schema.UUID:
		return fixed(16, `,"logicalType":"uuid"`)
	case schema.Fixed:
		return fixed(t.Length, "")
	case schema.Binary:
		return avroBytes
	}
	return `"` + string(t.Kind) + `"`
}

func (f *tupleFormat) add(tuple partition.Tuple) (map[string]any, error) {
	if len(tuple) != len(f.types) {
		return nil, fmt.Errorf("it has %d values for %d fields", len(tuple), len(f.types))
	}
	values := make(map[string]any, len(tuple))
	for i, value := range Widen(tuple, f.types) {
		t, summary := f.types[i], &f.summaries[i]
		switch {
		case value == nil:
			summary.HasNull, values[f.names[i]] = true, nil
			continue
		case t.Size() > 0 && len(value) != t.Size(), t.Kind == schema.Decimal && len(value) == 0:
			return nil, fmt.Errorf("a value of %d bytes is no %s", len(value), t)
		case schema.IsNaN(t, value):
			*summary.HasNaN = true
		case summary.Lower == nil:
			summary.Lower, summary.Upper = &value, &value
		case schema.Compare(t, value, *summary.Lower) < 0:
			summary.Lower = &value
		case schema.Compare(t, value, *summary.Upper) > 0:
			summary.Upper = &value
		}
		values[f.names[i]] = avroValue(t, value)
	}
	return values, nil
}

func avroValue(t schema.Type, value []byte) any {
	switch t.Kind {
	case schema.Boolean:
		return value[0] != 0
	case schema.Int, schema.Date:
		return int32(schema.Integer(value))
	case schema.Long, schema.Time, schema.Timestamp, schema.Timestamptz, schema.TimestampNs, schema.TimestamptzNs:
		return schema.Integer(value)
	case schema.Float:
		return float32(schema.Floating(value))
	case schema.Double:
		return schema.Floating(value)
	case schema.String:
		return string(value)
	case schema.Decimal:
		return schema.PadDecimal(value, schema.DecimalSize(t.Precision))
	}
	return value
}

// tupleOf returns the partition of a record whose fields are named by their positions.
func tupleOf(values map[string]any) (partition.Tuple, error) {
	tuple := make(partition.Tuple, len(values))
	for i := range tuple {
		switch value := values[positionName(i)].(type) {
		case nil:
		case bool:
			tuple[i] = []byte{0}
			if value {
				tuple[i][0] = 1
			}
		case int32:
			tuple[i] = schema.IntegerValue(int64(value), 4)
		case int64:
			tuple[i] = schema.IntegerValue(value, 8)
		case float32:
			tuple[i] = schema.IntegerValue(int64(math.Float32bits(value)), 4)
		case float64:
			tuple[i] = schema.IntegerValue(int64(math.Float64bits(value)), 8)
		case string:
			tuple[i] = append([]byte{}, value...)
		case []byte:
			tuple[i] = append([]byte{}, value...)
		default:
			return nil, errors.New("a partition has a value that is not primitive")
		}
	}
	return tuple, nil
}

// Widen returns a partition in the types that its fields have now, so that equal partitions have equal bytes.
func Widen(tuple partition.Tuple, types []schema.Type) partition.Tuple {
	tuple = slices.Clone(tuple)
	for i, value := range tuple[:min(len(tuple), len(types))] {
		switch kind := types[i].Kind; {
		case kind == schema.Decimal:
			tuple[i] = schema.TrimDecimal(value)
		case kind == schema.Long && len(value) == 4:
			tuple[i] = schema.IntegerValue(schema.Integer(value), 8)
		case kind == schema.Double && len(value) == 4:
			tuple[i] = schema.IntegerValue(int64(math.Float64bits(schema.Floating(value))), 8)
		}
	}
	return tuple
}
