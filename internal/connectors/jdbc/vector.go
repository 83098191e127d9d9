package jdbc

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// Records have a vector as an array of numbers, and pgvector's sparsevec as a struct. The type of an existing column decides how they are
// written. The sink creates no column of these types, because the target database may lack them.

// isVector reports whether a column, or the items of an array column, have a type of pgvector or MySQL's VECTOR.
func (c columnType) isVector() bool {
	name := c.declared
	if !strings.Contains(name, "vec") { // each value of each row passes here
		return false
	}
	if at := strings.IndexAny(name, "(["); at >= 0 {
		name = name[:at]
	}
	name = name[strings.LastIndexByte(name, '.')+1:] // the extension's schema
	return name == "vector" || name == "halfvec" || name == "sparsevec"
}

// asPgvector rewrites a vector, or an array of vectors, in pgvector's text form. The database validates any other value.
func (f *field) asPgvector(c columnType) {
	if !c.array {
		f.schema, f.value = nil, pgvectorText(f.value)
		return
	}
	if f.value.Type() == connect.TypeArray {
		items := slices.Clone(f.value.Items())
		for i := range items {
			items[i] = pgvectorText(items[i])
		}
		f.schema, f.value = connect.ArrayOf(connect.StringSchema), connect.ArrayValue(items...)
	}
}

// pgvectorText returns [1,2.5] for an array, and {1:2.5,3:1}/5 for Debezium's SparseDoubleVector.
func pgvectorText(v connect.Value) connect.Value {
	var parts []string
	if v.Type() == connect.TypeArray {
		for _, item := range v.Items() {
			parts = append(parts, item.String())
		}
		return connect.StringValue("[" + strings.Join(parts, ",") + "]")
	}
	dimensions, _ := v.Field("dimensions")
	elements, _ := v.Field("vector")
	if dimensions.IsNull() || elements.Type() != connect.TypeMap {
		return v
	}
	entries := slices.Clone(elements.Entries())
	slices.SortStableFunc(entries, func(a, b connect.Entry) int { return cmp.Compare(a.Key.Int(), b.Key.Int()) })
	for _, e := range entries {
		parts = append(parts, e.Key.String()+":"+e.Value.String())
	}
	return connect.StringValue(fmt.Sprintf("{%s}/%s", strings.Join(parts, ","), dimensions))
}

var errNotVector = errors.New("the value is not an array of finite numbers in the range of a FLOAT")

// mysqlVector returns the literal of an array for a VECTOR: little-endian floats. MySQL and MariaDB have different functions for its text.
func mysqlVector(v connect.Value) (string, error) {
	packed := make([]byte, 0, 4*len(v.Items()))
	for _, item := range v.Items() {
		var number float32
		switch item.Type() {
		case connect.TypeFloat32, connect.TypeFloat64:
			number = float32(item.Float())
		case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64:
			number = float32(item.Int())
		default:
			return "", errNotVector
		}
		if math.IsNaN(float64(number)) || math.IsInf(float64(number), 0) {
			return "", errNotVector
		}
		packed = binary.LittleEndian.AppendUint32(packed, math.Float32bits(number))
	}
	return "X'" + hex.EncodeToString(packed) + "'", nil
}
