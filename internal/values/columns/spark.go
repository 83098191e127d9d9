package columns

import (
	"encoding/json"
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// sparkKey is the key in a footer whose value Spark uses as the schema of the file.
const sparkKey = "org.apache.spark.sql.parquet.row.metadata"

// sparkType is the name of a scalar type in Spark's schemas.
type sparkType string

// Spark refuses a whole file for a time of day or a timestamp in nanoseconds, unless its schema says that the column has integers.
const asInteger, asLong sparkType = "as integer", "as long"

// sparkSchema returns the JSON of Spark's schema for the top columns, or "" if Spark reads the file without one.
// Other readers ignore it, and so keep the types of Parquet.
func (l *Layout) sparkSchema(top ...*node) string {
	if !slices.ContainsFunc(l.leaves, func(n *node) bool { return n.spark == asInteger || n.spark == asLong }) {
		return ""
	}
	return string(appendSparkStruct(nil, top))
}

// appendSparkStruct makes each field nullable, as Spark does when it reads a file.
func appendSparkStruct(dst []byte, fields []*node) []byte {
	dst = append(dst, `{"type":"struct","fields":[`...)
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		name, _ := json.Marshal(f.name) // a string has no error
		dst = append(append(dst, `{"name":`...), name...)
		dst = f.appendSpark(append(dst, `,"type":`...))
		dst = append(dst, `,"nullable":true,"metadata":{}}`...)
	}
	return append(dst, "]}"...)
}

func (n *node) appendSpark(dst []byte) []byte {
	switch {
	case n.spark == asInteger:
		return append(dst, `"integer"`...)
	case n.spark == asLong:
		return append(dst, `"long"`...)
	case n.parts == nil:
		return append(dst, `"`+n.spark+`"`...)
	case n.schema.Type() == connect.TypeArray:
		dst = n.parts[0].appendSpark(append(dst, `{"type":"array","elementType":`...))
		return append(dst, `,"containsNull":true}`...)
	case n.schema.Type() == connect.TypeMap:
		dst = n.parts[0].appendSpark(append(dst, `{"type":"map","keyType":`...))
		dst = n.parts[1].appendSpark(append(dst, `,"valueType":`...))
		return append(dst, `,"valueContainsNull":true}`...)
	}
	return appendSparkStruct(dst, n.parts)
}
