// Package avrojson converts Avro records to and from JSON that has logical types as people write them.
//
//	logical type      Avro's JSON       here
//	decimal           "\u0007\u00c6"    19.90
//	date              19000             "2022-01-08"
//	time-millis       34200000          "09:30:00.000000"
//	timestamp-millis  1641634200000     "2022-01-08T09:30:00.000000Z"
//
// The console and the commands use it, so a record looks the same in all of them. Its Decoder also writes the other forms of JSON: Avro's
// own, and that of SQL.
package avrojson

import (
	"slices"
	"strings"
	"sync"

	"github.com/twmb/avro"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Schema converts the records of one schema. It is safe for concurrent use.
type Schema struct {
	parsed *avroformat.Schema
	schema *avro.Schema
	root   *avro.SchemaNode
	cost   *footprint.Avro

	plain, untagged, tagged func() *Decoder // each is compiled at its first use

	logical, decimal bool // a type of the schema is a logical type; is a decimal
	float            bool // a type of the schema is a float or a double
	mixed            bool // a union has several types besides null
	objects          bool // a union has several records or maps
	numbers          bool // a union has several types that take a number
	flat             bool // the schema is a record without records, arrays, maps and mixed unions in it
	floatBits        int  // 32 if a type of the schema is a float
}

// New returns the converter of a schema. It takes two parsed forms of that schema: the registry's, and that of package avro, which encodes the
// records.
func New(parsed *avroformat.Schema, schema *avro.Schema) *Schema {
	s := &Schema{parsed: parsed, schema: schema, root: schema.Root()}
	s.plain = sync.OnceValue(s.plainDecoder)
	s.untagged = sync.OnceValue(func() *Decoder { return s.avroDecoder(false) })
	s.tagged = sync.OnceValue(func() *Decoder { return s.avroDecoder(true) })
	s.cost = footprint.NewAvro(s.root)
	s.survey(s.root)
	s.flat = isRecord(s.root) && !s.mixed && !slices.ContainsFunc(s.root.Fields, func(f avro.SchemaField) bool {
		return s.branch(&f.Type, func(n *avro.SchemaNode) bool { return isObject(n) || isArray(n) }) != &none
	})
	return s
}

// Footprint returns what the records of the schema cost when they are given as JSON.
func (s *Schema) Footprint() *footprint.Avro { return s.cost }

func (s *Schema) survey(n *avro.SchemaNode) {
	if n == nil {
		return
	}
	s.logical = s.logical || logicalType(n) != ""
	s.decimal = s.decimal || isDecimal(n)
	s.float = s.float || isFloat(n)
	s.mixed = s.mixed || mixed(n)
	if first := s.branch(n, isObject); mixed(n) && first != &none {
		s.objects = s.objects || s.branch(n, func(b *avro.SchemaNode) bool { return isObject(b) && b != first }) != &none
	}
	if first := s.branch(n, takesNumber); mixed(n) && first != &none {
		s.numbers = s.numbers || s.branch(n, func(b *avro.SchemaNode) bool { return takesNumber(b) && b != first }) != &none
	}
	if n.Type == "float" {
		s.floatBits = 32
	}
	for i := range n.Fields {
		s.survey(&n.Fields[i].Type)
	}
	for i := range n.Branches {
		s.survey(&n.Branches[i])
	}
	s.survey(n.Items)
	s.survey(n.Values)
}

// none is the type of a value that fits no branch.
var none avro.SchemaNode

// branch returns the first type of a union that fits, or the type itself if it fits, or &none.
func (s *Schema) branch(n *avro.SchemaNode, fits func(*avro.SchemaNode) bool) *avro.SchemaNode {
	if n == nil {
		return &none
	}
	for i := range n.Branches {
		if found := s.branch(&n.Branches[i], fits); found != &none {
			return found
		}
	}
	if named := s.cost.Named(n.Type); named != nil && n.Name == "" {
		n = named
	}
	if len(n.Branches) > 0 || !fits(n) {
		return &none
	}
	return n
}

// mixed reports whether a type is a union of several types besides null.
func mixed(n *avro.SchemaNode) bool {
	if n == nil || len(n.Branches) < 2 {
		return false
	}
	return len(n.Branches) > 2 || n.Branches[0].Type != "null" && n.Branches[1].Type != "null"
}

// tag is the name by which Avro's JSON selects a branch of a union.
func tag(n *avro.SchemaNode) string {
	switch {
	case n.Name == "":
		return n.Type
	case n.Namespace == "" || strings.Contains(n.Name, "."):
		return n.Name
	}
	return n.Namespace + "." + n.Name
}

// logicalType returns "" for a logical type that is unknown or misplaced, which Avro ignores.
func logicalType(n *avro.SchemaNode) string {
	if n.LogicalType == "" || !n.OkLogicalType() {
		return ""
	}
	return n.LogicalType
}

// meaning returns the logical type that package avro sees, which ignores the property connect.name.
func meaning(n *avro.SchemaNode) *logical.Type { return logical.ByAvro(n.Type, n.LogicalType, "") }

func isDecimal(n *avro.SchemaNode) bool   { return strings.HasSuffix(logicalType(n), "decimal") }
func isTimestamp(n *avro.SchemaNode) bool { return meaning(n).Kind == logical.Timestamp }
func isTimeOfDay(n *avro.SchemaNode) bool { return meaning(n).Kind == logical.Time }
func isDate(n *avro.SchemaNode) bool      { return meaning(n).Kind == logical.Date }
func isTime(n *avro.SchemaNode) bool      { return meaning(n).IsTemporal() }
func isFloat(n *avro.SchemaNode) bool     { return n.Type == "float" || n.Type == "double" }
func isText(n *avro.SchemaNode) bool {
	return n.Type == "string" || n.Type == "bytes" || n.Type == "fixed"
}
func isObject(n *avro.SchemaNode) bool { return isRecord(n) || isMap(n) }
func isLocal(n *avro.SchemaNode) bool  { return isTimestamp(n) && !meaning(n).Zoned }
func isArray(n *avro.SchemaNode) bool  { return n.Items != nil }
func isMap(n *avro.SchemaNode) bool    { return n.Values != nil }
func isRecord(n *avro.SchemaNode) bool { return n.Type == "record" || n.Type == "error" }
