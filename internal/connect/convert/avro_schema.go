package convert

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

const avroSpace = "io.confluent.connect.avro"

// avroWriter writes schemas in Avro's JSON as Confluent's converter does, so that both find the same schema in the registry.
type avroWriter struct {
	dst     []byte
	plain   int                       // structs without a name
	records map[string]avroDefinition // those that were written, by their identity
	uses    map[string]int            // of the names of records
	// mixedDefaults has the identities of records whose fields have different defaults. A reader would give the first to all those fields.
	mixedDefaults map[string]bool
	avroStyle
}

// avroDefinition is a record that later fields refer to.
type avroDefinition struct {
	name string
	def  connect.Value
}

// avroStyle are the settings that change the text of a schema.
type avroStyle struct {
	metaData bool // with the connect.* properties
	scrub    bool // names that Avro does not allow are changed
	file     bool // see AvroFileSchema
}

func (a avroStyle) name(name string) string {
	switch {
	case !a.scrub:
		return name
	case strings.HasPrefix(name, "_"): // Avro allows it, and Protobuf does not
		return strings.TrimPrefix(scrub(name), "x")
	}
	return scrub(name)
}

// recordName is like name, but for a name with a namespace. The namespace stays as it is, except in Avro files.
func (a avroStyle) recordName(name string) string {
	if !a.scrub {
		return name
	}
	parts := strings.Split(name, ".")
	for i := range parts {
		if a.file || i == len(parts)-1 {
			parts[i] = a.name(parts[i])
		}
	}
	return strings.Join(parts, ".")
}

func avroText(s *connect.Schema, style avroStyle) string {
	mixedDefaults := map[string]bool{}
	write := func() string {
		w := &avroWriter{records: map[string]avroDefinition{}, uses: map[string]int{}, mixedDefaults: mixedDefaults, avroStyle: style}
		w.schema(s)
		return string(w.dst)
	}
	if text := write(); len(mixedDefaults) == 0 {
		return text
	}
	return write() // which knows them from the start
}

func (w *avroWriter) add(text string)    { w.dst = append(w.dst, text...) }
func (w *avroWriter) quote(text string)  { w.dst = connect.AppendJSONString(w.dst, text) }
func (w *avroWriter) key(name string)    { w.add(","); w.quote(name); w.add(":") }
func (w *avroWriter) text(k, val string) { w.key(k); w.quote(val) }

// schema writes an optional schema as a union with null. The default of a field must be of the first type.
func (w *avroWriter) schema(s *connect.Schema) {
	switch _, has := avroDefault(s); {
	case !s.IsOptional():
		w.base(s)
	case has:
		w.add("[")
		w.base(s)
		w.add(`,"null"]`)
	default:
		w.add(`["null",`)
		w.base(s)
		w.add("]")
	}
}

// avroDefault returns the default of a schema, unless it is null, or a number that JSON lacks.
func avroDefault(s *connect.Schema) (def connect.Value, has bool) {
	def, has = s.Default()
	if t := def.Type(); t == connect.TypeFloat32 || t == connect.TypeFloat64 {
		return def, !math.IsNaN(def.Float()) && !math.IsInf(def.Float(), 0)
	}
	return def, has && !def.IsNull()
}

var avroPlain = map[connect.Type]string{
	connect.TypeInt8: "int", connect.TypeInt16: "int", connect.TypeInt32: "int", connect.TypeInt64: "long", connect.TypeFloat32: "float",
	connect.TypeFloat64: "double", connect.TypeBoolean: "boolean", connect.TypeString: "string", connect.TypeBytes: "bytes",
}

func (w *avroWriter) base(s *connect.Schema) {
	def, hasDefault := avroDefault(s)
	_, hasVersion := s.Version()
	small := s.Type() == connect.TypeInt8 || s.Type() == connect.TypeInt16
	logicalType := w.logicalType(s)
	described := s.Name() != "" || hasVersion || hasDefault || small || s.Doc() != "" || len(s.Params()) > 0
	if plain := avroPlain[s.Type()]; plain != "" && logicalType == "" && !s.IsDecimal() && !(described && w.metaData) {
		w.quote(plain)
		return
	}
	switch s.Type() {
	case connect.TypeArray:
		w.add(`{"type":"array","items":`)
		w.schema(s.Values())
	case connect.TypeMap:
		if plainKeys(s) {
			w.add(`{"type":"map","values":`)
			w.schema(s.Values())
			break
		}
		w.add(`{"type":"array","items":{"type":"record","name":`)
		name := w.fullName(cmp.Or(s.Name(), avroSpace+".MapEntry"))
		w.add(`,"fields":[`)
		w.field("key", s.Keys())
		w.add(",")
		w.field("value", s.Values())
		w.add("]")
		if s.Name() != "" || !w.file && name != avroSpace+".MapEntry" {
			w.text("connect.internal.type", "MapEntry")
		}
		w.add("}")
	case connect.TypeStruct:
		identity := w.identity(s)
		if first, found := w.records[identity]; found {
			if first.def.Text() != def.Text() {
				w.mixedDefaults[identity] = true
			}
			w.quote(first.name)
			return
		}
		hasDefault = hasDefault && !w.mixedDefaults[identity]
		w.add(`{"type":"record","name":`)
		name := s.Name()
		if name == "" {
			name = avroSpace + ".ConnectDefault"
			if w.plain++; w.plain > 1 {
				name += strconv.Itoa(w.plain)
			}
		}
		w.records[identity] = avroDefinition{w.fullName(name), def}
		if doc := s.Param(avroSpace + ".record.doc"); doc != "" {
			w.text("doc", doc)
		}
		w.add(`,"fields":[`)
		for i, f := range s.Fields() {
			if i > 0 {
				w.add(",")
			}
			w.field(f.Name, f.Schema)
		}
		w.add("]")
	default:
		w.add(`{"type":"` + avroPlain[s.Type()] + `"`)
		if s.IsDecimal() {
			precision := s.Param("connect.decimal.precision")
			if precision == "" {
				precision = "64"
			}
			if digits, _ := strconv.Atoi(precision); w.file && digits < s.Scale() { // PostgreSQL allows that, and Avro does not
				precision = strconv.Itoa(s.Scale())
			}
			w.add(`,"scale":` + strconv.Itoa(s.Scale()) + `,"precision":` + precision)
		}
	}
	if w.metaData {
		w.properties(s, small, hasDefault)
	}
	if logicalType != "" {
		w.text("logicalType", logicalType)
	}
	w.add("}")
}

// properties keeps what Avro has no place for.
func (w *avroWriter) properties(s *connect.Schema, small, withDefault bool) {
	if s.Doc() != "" {
		w.text("connect.doc", s.Doc())
	}
	if version, has := s.Version(); has {
		w.key("connect.version")
		w.add(strconv.Itoa(version))
	}
	open := false
	for _, p := range s.Params() {
		if strings.HasPrefix(p.Key, avroSpace) || strings.HasPrefix(p.Key, "avro") {
			continue // they are written as Avro's own properties
		}
		if open {
			w.add(",")
		} else {
			w.key("connect.parameters")
			w.add("{")
			open = true
		}
		w.quote(p.Key)
		w.add(":")
		w.quote(p.Value)
	}
	if open {
		w.add("}")
	}
	if def, _ := s.Default(); withDefault {
		w.key("connect.default")
		w.value(s, def)
	}
	if s.Name() != "" {
		w.text("connect.name", s.Name())
	}
	if small {
		w.text("connect.type", s.Type().String())
	}
}

// logicalType returns Avro's name for the logical type that the name of a schema states, or "". Registered schemas have only Kafka's.
func (a avroStyle) logicalType(s *connect.Schema) string {
	t := logical.ByName(s.Name())
	if t.Kind == logical.Decimal && (!s.IsDecimal() || s.Scale() < 0) || !t.IsKafka() && !(a.file && t.IsTemporal()) {
		return ""
	}
	return t.Avro
}

// identity returns a text that two structs share if one record of Avro describes both. A registered schema defines a record once for all
// fields that have its name and its fields, as with Confluent's converter, so a later field shows the parameters of the first.
func (a avroStyle) identity(s *connect.Schema) string {
	if a.file || s.Name() == "" {
		return s.Required().JSON()
	}
	return connect.StructOf(s.Name(), s.Fields()...).JSON()
}

// fullName writes the name of a new record, and returns it. Avro defines a name only once, so those that repeat are numbered.
func (w *avroWriter) fullName(name string) string {
	name = w.recordName(name)
	for base := name; w.uses[name] > 0; {
		w.uses[base]++
		name = base + strconv.Itoa(w.uses[base])
	}
	w.uses[name] = 1
	dot := strings.LastIndexByte(name, '.')
	w.quote(name[dot+1:])
	if dot > 0 {
		w.text("namespace", name[:dot])
	}
	return name
}

func (w *avroWriter) field(name string, s *connect.Schema) {
	w.add(`{"name":`)
	w.quote(w.name(name))
	w.key("type")
	w.schema(s)
	if def, has := avroDefault(s); has {
		w.key("default")
		w.value(s, def)
	} else if s.IsOptional() {
		w.add(`,"default":null`)
	}
	w.add("}")
}

// value writes a default in Avro's JSON, where bytes are a text with a character for each.
func (w *avroWriter) value(s *connect.Schema, v connect.Value) {
	switch v.Type() {
	case connect.TypeBytes:
		runes := make([]rune, len(v.Bytes()))
		for i, b := range v.Bytes() {
			runes[i] = rune(b)
		}
		w.quote(string(runes))
	case connect.TypeArray:
		w.add("[")
		for i, item := range v.Items() {
			if i > 0 {
				w.add(",")
			}
			w.value(s.Values(), item)
		}
		w.add("]")
	case connect.TypeMap:
		if !plainKeys(s) {
			w.add("[")
			for i, e := range connect.HashOrder(v.Entries()) {
				if i > 0 {
					w.add(",")
				}
				w.add(`{"key":`)
				w.value(s.Keys(), e.Key)
				w.add(`,"value":`)
				w.value(s.Values(), e.Value)
				w.add("}")
			}
			w.add("]")
			return
		}
		w.add("{")
		for i, e := range connect.HashOrder(v.Entries()) {
			if i > 0 {
				w.add(",")
			}
			w.quote(e.Key.Str())
			w.add(":")
			w.value(s.Values(), e.Value)
		}
		w.add("}")
	case connect.TypeStruct:
		w.add("{")
		for i, f := range s.Fields() {
			if i > 0 {
				w.add(",")
			}
			w.quote(w.name(f.Name))
			w.add(":")
			w.value(f.Schema, v.StructFields()[i])
		}
		w.add("}")
	default:
		w.dst = v.AppendJSON(w.dst)
	}
}

// plainKeys reports whether Avro has such maps: its keys are texts. Other maps are arrays of records.
func plainKeys(s *connect.Schema) bool {
	return s.Keys().Type() == connect.TypeString && !s.Keys().IsOptional()
}

// avroName is the name of the record in a schema, for the subject.
func avroName(s *connect.Schema) string {
	if s.Type() != connect.TypeStruct {
		return avroPlain[s.Type()]
	}
	if s.Name() == "" {
		return avroSpace + ".ConnectDefault"
	}
	return s.Name()
}

var errNoSchema = fmt.Errorf("the value has no schema: a converter that reads schemas, or org.apache.kafka.connect.json.JsonConverter for schema-free data, goes with it")
