package rows

import (
	"encoding/binary"
	"math"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// Source finds a column that is the source of a table's partitions.
type Source []int

// Source reports false for a field that is not in the rows, or is within a list or a map.
func (m *Mapper) Source(fieldID int) (Source, bool) { return m.root.find(fieldID) }

func (c *column) find(fieldID int) (Source, bool) {
	for i, part := range c.parts {
		if part.field.ID == fieldID {
			return Source{i}, true
		}
		if rest, found := part.find(fieldID); found && part.field.Type.Kind == schema.Struct {
			return append(Source{i}, rest...), true
		}
	}
	return nil, false
}

// Value returns the column's value in a row, in Iceberg's binary form for single values. It is nil for a null.
func (s Source) Value(row connect.Value) []byte {
	if s == nil { // a void partition field may have outlived its column
		return nil
	}
	for _, index := range s {
		if row = row.StructFields()[index]; row.IsNull() {
			return nil
		}
	}
	switch row.Type() {
	case connect.TypeBoolean:
		if row.Bool() {
			return []byte{1}
		}
		return []byte{0}
	case connect.TypeInt32:
		return binary.LittleEndian.AppendUint32(nil, uint32(row.Int()))
	case connect.TypeInt64:
		return binary.LittleEndian.AppendUint64(nil, uint64(row.Int()))
	case connect.TypeFloat32:
		return binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(row.Float())))
	case connect.TypeFloat64:
		return binary.LittleEndian.AppendUint64(nil, math.Float64bits(row.Float()))
	case connect.TypeString:
		return append([]byte{}, row.Str()...)
	}
	return row.Bytes()
}
