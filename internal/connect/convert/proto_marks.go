package convert

import (
	"math/big"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

// This file writes the record header with the logical types and nulls that Protobuf cannot express (see package supplement).
// proto_restore.go reads that header.

func (c *protoConverter) supplementHeader() string {
	if c.schemas.use == connect.ForKey {
		return supplement.KeyHeader
	}
	return supplement.ValueHeader
}

// removeSupplement keeps the header from a sink, and from a record that is written again.
func (c *protoConverter) removeSupplement(headers *[]connect.RawHeader) {
	if headers != nil && c.options.supplement {
		*headers = slices.DeleteFunc(*headers, func(h connect.RawHeader) bool { return h.Key == c.supplementHeader() })
	}
}

// addSupplement adds the header of a message, if it needs one. A key gets no nulls, because a null in a key is its default everywhere.
func (c *protoConverter) addSupplement(topic string, headers *[]connect.RawHeader, w *protoWriter, d connect.Datum, payload []byte) {
	finder := nullFinder{overDefaults: c.options.keepNull}
	var nulls supplement.Mark
	if w.message != nil && c.schemas.use != connect.ForKey {
		nulls = finder.inStruct(w.message, d.Schema, d.Value)
	}
	header, complete := w.supplement.Header(&nulls, payload)
	c.removeSupplement(headers)
	if header != nil {
		*headers = append(*headers, connect.RawHeader{Key: c.supplementHeader(), Value: header})
	}
	const remedy = " Use AvroConverter or JsonSchemaConverter with a new topic."
	if finder.inItems {
		// Verdict: exception: A source must not stop at a value. Millrace's readers get the null from a header, and Protobuf gives others no
		// null.
		c.Lose(topic, "null item", "have arrays with nulls, which Protobuf cannot hold. Millrace's sinks and SQL get the nulls from a "+
			"header, but other consumers get zeros or empty values."+remedy)
	}
	if finder.inMaps || !complete {
		// Verdict: open: The header of ProtobufConverter does not mark the nulls in a map, so they become zeros.
		c.Lose(topic, "null as zero", "have nulls in a map, or too many for a header, which ProtobufConverter has written as zeros or "+
			"empty values."+remedy)
	}
}

// types returns the logical types that the schema of the registry lacks.
func (w *protoWriter) types() *supplement.Mark {
	var root supplement.Mark
	if w.scalar != nil {
		w.scalar.addType(&root)
	} else {
		w.message.addTypes(&root)
	}
	return &root
}

func (w *protoStruct) addTypes(to *supplement.Mark) {
	for _, f := range w.fields {
		f.addType(to)
	}
}

func (f *protoField) addType(to *supplement.Mark) {
	var mark supplement.Mark
	switch t := logical.Of(f.schema); {
	case f.value != nil:
		f.value.addType(&mark)
	case supplement.Carries(t):
		mark.Type = t
		if length, err := strconv.ParseInt(f.schema.Param("length"), 10, 32); err == nil && length > 0 && t.Kind == logical.Bits {
			mark.Length = int32(length)
		}
		if f.message == nil && f.Message() != nil { // a wrapper
			wrapped := mark
			mark = supplement.Mark{}
			mark.Add(1, wrapped)
		}
	case f.message != nil:
		f.message.addTypes(&mark)
	}
	if mark.Type != nil || mark.HasParts() {
		to.Add(int(f.Number()), mark)
	}
}

// nullFinder marks the nulls of one valid value that a reader would take for something else.
type nullFinder struct {
	overDefaults    bool // a null stays null although its field has a default
	inItems, inMaps bool // where it has found nulls; those in maps get no mark
}

func (n *nullFinder) inStruct(w *protoStruct, s *connect.Schema, v connect.Value) (nulls supplement.Mark) {
	values := v.StructFields()
	for _, f := range w.fields {
		schema, x := s.Fields()[f.at].Schema, values[f.at]
		if f.branch >= 0 {
			if x.IsNull() {
				continue
			}
			schema, x = schema.Fields()[f.branch].Schema, x.StructFields()[f.branch]
		}
		if !x.IsNull() {
			if inner := n.inField(f, x); inner.HasParts() {
				nulls.Add(int(f.Number()), inner)
			}
			continue
		}
		if _, hasDefault := schema.Default(); schema.IsOptional() && (n.overDefaults || !hasDefault) && !f.HasPresence() {
			nulls.Add(int(f.Number()), supplement.Mark{})
		}
	}
	return nulls
}

func (n *nullFinder) inField(f *protoField, v connect.Value) (nulls supplement.Mark) {
	switch v.Type() {
	case connect.TypeStruct:
		if f.message != nil {
			return n.inStruct(f.message, f.schema, v)
		}
	case connect.TypeArray:
		for i, item := range v.Items() {
			if inner := n.inField(f, item); item.IsNull() || inner.HasParts() {
				n.inItems = n.inItems || item.IsNull()
				nulls.Add(i+1, inner)
			}
		}
	case connect.TypeMap:
		for _, e := range v.Entries() {
			if inner := n.inField(f.value, e.Value); e.Value.IsNull() || inner.HasParts() {
				n.inMaps = true
			}
		}
	}
	return nulls
}

// nullItem writes what stands in for a null in an array, without its number.
func (f *protoField) nullItem(dst []byte) ([]byte, error) {
	switch t := logical.ByName(f.schema.Name()); {
	case f.schema.IsDecimal():
		return f.item(dst, connect.DecimalValue(new(big.Int)))
	case t == logical.KafkaDate: // an empty message is no valid date
		return f.item(dst, connect.Int32Value(0))
	}
	switch supplement.WireType(f.Kind()) {
	case protowire.Fixed32Type:
		return protowire.AppendFixed32(dst, 0), nil
	case protowire.Fixed64Type:
		return protowire.AppendFixed64(dst, 0), nil
	}
	return append(dst, 0), nil // a number, or the length of nothing
}
