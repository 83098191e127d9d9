package connect

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Schema describes values. It is immutable, and there is one Schema for each content: two schemas are equal if the pointers are.
// The methods that change something return another schema.
type Schema struct {
	s    schemaContent
	json string
	// supplement has the logical types that json leaves out, with their positions; "" if there are none. The two together identify the schema.
	supplement string
	logical    *logical.Type
	// index finds a field by its name.
	index map[string]int
	// twin is the schema that differs only in whether it is optional, once someone has asked for it. Converters ask for each record.
	twin atomic.Pointer[Schema]
	// cache holds what others derive from this schema, such as a writer of a format: see Cached.
	cache sync.Map
}

type schemaContent struct {
	kind       Type
	optional   bool
	name       string
	version    int
	hasVersion bool
	doc        string
	hasDoc     bool
	params     []Param
	def        Value
	hasDef     bool
	key, value *Schema // of a map; value also of an array
	fields     []Field

	logicalType string // see WithLogicalType
}

// Param is one of the parameters of a schema.
type Param struct{ Key, Value string }

// Field is one field of a struct.
type Field struct {
	Name   string
	Schema *Schema
}

// Schemas of plain values that may not be null.
var (
	Int8Schema    = intern(schemaContent{kind: TypeInt8})
	Int16Schema   = intern(schemaContent{kind: TypeInt16})
	Int32Schema   = intern(schemaContent{kind: TypeInt32})
	Int64Schema   = intern(schemaContent{kind: TypeInt64})
	Float32Schema = intern(schemaContent{kind: TypeFloat32})
	Float64Schema = intern(schemaContent{kind: TypeFloat64})
	BoolSchema    = intern(schemaContent{kind: TypeBoolean})
	StringSchema  = intern(schemaContent{kind: TypeString})
	BytesSchema   = intern(schemaContent{kind: TypeBytes})
)

// Schemas of the logical types of time.
var (
	DateSchema      = Int32Schema.Named(logical.KafkaDate.Name).WithVersion(1)      // days since 1970
	TimeSchema      = Int32Schema.Named(logical.KafkaTime.Name).WithVersion(1)      // milliseconds since midnight
	TimestampSchema = Int64Schema.Named(logical.KafkaTimestamp.Name).WithVersion(1) // milliseconds since 1970, UTC
)

// Decimal returns the schema of numbers with this many digits after the point. Its values come from [DecimalValue].
func Decimal(scale int) *Schema {
	return BytesSchema.Named(logical.KafkaDecimal.Name).WithVersion(1).WithParam("scale", strconv.Itoa(scale))
}

// ScalarSchema returns the schema of a plain type, and nil for null, arrays, maps and structs.
func ScalarSchema(t Type) *Schema {
	switch t {
	case TypeInt8:
		return Int8Schema
	case TypeInt16:
		return Int16Schema
	case TypeInt32:
		return Int32Schema
	case TypeInt64:
		return Int64Schema
	case TypeFloat32:
		return Float32Schema
	case TypeFloat64:
		return Float64Schema
	case TypeBoolean:
		return BoolSchema
	case TypeString:
		return StringSchema
	case TypeBytes:
		return BytesSchema
	}
	return nil
}

// ArrayOf returns the schema of arrays of these items.
func ArrayOf(items *Schema) *Schema { return intern(schemaContent{kind: TypeArray, value: items}) }

// MapOf returns the schema of maps with these keys and values.
func MapOf(keys, values *Schema) *Schema {
	return intern(schemaContent{kind: TypeMap, key: keys, value: values})
}

// StructOf returns the schema of structs with these fields; name may be empty. It panics if two fields have the same name.
func StructOf(name string, fields ...Field) *Schema {
	seen := make(map[string]bool, len(fields))
	for _, f := range fields {
		if seen[f.Name] || f.Schema == nil {
			panic(fmt.Sprintf("connect: StructOf %s: field %q is there twice or has no schema", name, f.Name))
		}
		seen[f.Name] = true
	}
	return intern(schemaContent{kind: TypeStruct, name: name, fields: slices.Clone(fields)})
}

// Optional returns the schema with null allowed.
func (s *Schema) Optional() *Schema { return s.withOptional(true) }

// Required returns the schema with null not allowed.
func (s *Schema) Required() *Schema { return s.withOptional(false) }

func (s *Schema) withOptional(optional bool) *Schema {
	if s.s.optional == optional {
		return s
	}
	twin := s.twin.Load()
	if twin == nil {
		twin = s.with(func(c *schemaContent) { c.optional = optional })
		s.twin.Store(twin)
	}
	return twin
}

// Named returns the schema with another name.
func (s *Schema) Named(name string) *Schema {
	return s.with(func(c *schemaContent) { c.name = name })
}

// WithVersion returns the schema with a version.
func (s *Schema) WithVersion(version int) *Schema {
	return s.with(func(c *schemaContent) { c.version, c.hasVersion = version, true })
}

// WithDoc returns the schema with a documentation.
func (s *Schema) WithDoc(doc string) *Schema {
	return s.with(func(c *schemaContent) { c.doc, c.hasDoc = doc, true })
}

// WithParam returns the schema with one more parameter, or another value for one that it has.
func (s *Schema) WithParam(key, value string) *Schema { return s.WithParams(Param{key, value}) }

// WithParams is [Schema.WithParam] for many parameters. It copies the schema only once.
func (s *Schema) WithParams(params ...Param) *Schema {
	if len(params) == 0 {
		return s
	}
	return s.with(func(c *schemaContent) {
		indexes := map[string]int{}
		c.params = nil
		for _, p := range slices.Concat(s.s.params, params) {
			if at, found := indexes[p.Key]; found {
				c.params[at] = p
				continue
			}
			indexes[p.Key] = len(c.params)
			c.params = append(c.params, p)
		}
	})
}

// WithDefault returns the schema with a value for fields that are not there. It panics if the value does not fit the schema.
func (s *Schema) WithDefault(v Value) *Schema {
	if err := s.Check(v); err != nil {
		panic("connect: WithDefault: " + err.Error())
	}
	return s.with(func(c *schemaContent) { c.def, c.hasDef = v.Rounded(), true })
}

func (s *Schema) with(change func(*schemaContent)) *Schema {
	c := s.s
	change(&c)
	return intern(c)
}

// Type returns the type of the values.
func (s *Schema) Type() Type { return s.s.kind }

// IsOptional reports whether a value may be null.
func (s *Schema) IsOptional() bool { return s.s.optional }

// Name returns the name, or "".
func (s *Schema) Name() string { return s.s.name }

// Version returns the version, and whether there is one.
func (s *Schema) Version() (int, bool) { return s.s.version, s.s.hasVersion }

// Doc returns the documentation, or "".
func (s *Schema) Doc() string { return s.s.doc }

// Params returns the parameters in their order, which the caller must not change.
func (s *Schema) Params() []Param { return s.s.params }

// Param returns the value of a parameter, or "".
func (s *Schema) Param(key string) string {
	for _, p := range s.s.params {
		if p.Key == key {
			return p.Value
		}
	}
	return ""
}

// Scale returns the number of digits after the point of a [Decimal].
func (s *Schema) Scale() int {
	scale, _ := strconv.Atoi(s.Param("scale"))
	return scale
}

// IsDecimal reports whether the values are numbers of the logical type [Decimal].
func (s *Schema) IsDecimal() bool { return s.logical == logical.KafkaDecimal }

// Default returns the default value, and whether there is one.
func (s *Schema) Default() (Value, bool) { return s.s.def, s.s.hasDef }

// Keys returns the schema of the keys of a map.
func (s *Schema) Keys() *Schema { return s.s.key }

// Values returns the schema of the values of a map, or of the items of an array.
func (s *Schema) Values() *Schema { return s.s.value }

// Fields returns the fields of a struct in their order, which the caller must not change.
func (s *Schema) Fields() []Field { return s.s.fields }

// FieldIndex returns the index of a field of a struct, or -1.
func (s *Schema) FieldIndex(name string) int {
	if s.index == nil { // few fields
		for i := range s.s.fields {
			if s.s.fields[i].Name == name {
				return i
			}
		}
		return -1
	}
	if at, found := s.index[name]; found {
		return at
	}
	return -1
}

// JSON returns the schema as Kafka's JsonConverter writes it, with decimals in base64.
func (s *Schema) JSON() string { return s.json }

func (s *Schema) String() string { return s.json }

// Cached returns what make returned the first time that it was called for this schema and key. A converter keeps its form of a
// schema here. The key has a type of the caller's package.
func (s *Schema) Cached(key any, make func() any) any {
	if found, ok := s.cache.Load(key); ok {
		return found
	}
	found, _ := s.cache.LoadOrStore(key, make())
	return found
}

// Check returns an error if the value does not fit the schema.
func (s *Schema) Check(v Value) error { return s.check("value", v) }

func (s *Schema) check(where string, v Value) error {
	const maxWhere = 1000 // each inner value copies it
	where = where[:min(len(where), maxWhere)]
	if v.IsNull() {
		if s.s.optional || s.s.hasDef {
			return nil
		}
		return fmt.Errorf("%s is null, its schema %s is not optional", where, s.title())
	}
	if t := v.Type(); t != s.s.kind {
		return fmt.Errorf("%s is of type %s, its schema is %s", where, t, s.title())
	}
	switch s.s.kind {
	case TypeArray:
		for i, item := range v.Items() {
			if err := s.s.value.check(fmt.Sprintf("%s[%d]", where, i), item); err != nil {
				return err
			}
		}
	case TypeMap:
		for _, e := range v.Entries() {
			if err := s.s.key.check("a key of "+where, e.Key); err != nil {
				return err
			}
			if err := s.s.value.check(where+"."+e.Key.String(), e.Value); err != nil {
				return err
			}
		}
	case TypeStruct:
		if other := v.StructSchema(); other != s && !sameFields(other, s) {
			return fmt.Errorf("%s is a struct of another schema: %s, not %s", where, other.title(), s.title())
		}
		for i, f := range s.s.fields {
			if err := f.Schema.check(where+"."+f.Name, v.StructFields()[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// sameFields reports that two schemas of structs differ at most in what surrounds the fields: an optional field holds structs that
// were made with the schema before Optional.
func sameFields(a, b *Schema) bool {
	return a != nil && a.s.kind == b.s.kind && a.s.name == b.s.name && slices.Equal(a.s.fields, b.s.fields)
}

func (s *Schema) title() string {
	if s.s.name != "" {
		return s.s.name + " (" + s.s.kind.String() + ")"
	}
	return s.s.kind.String()
}

// interned holds the one Schema of each content, as long as someone uses it: records can bring any number of schemas.
var interned = struct {
	sync.Mutex
	byText map[string]weak.Pointer[Schema]
}{byText: map[string]weak.Pointer[Schema]{}}

func intern(c schemaContent) *Schema {
	json := appendSchema(nil, &c, "")
	text := string(appendSupplement(json, &c))
	interned.Lock()
	defer interned.Unlock()
	if s := interned.byText[text].Value(); s != nil {
		return s
	}
	s := &Schema{s: c, json: text[:len(json)], supplement: text[len(json):], logical: logicalTypeOf(&c)}
	if len(c.fields) > 8 {
		s.index = make(map[string]int, len(c.fields))
		for i, f := range c.fields {
			s.index[f.Name] = i
		}
	}
	interned.byText[text] = weak.Make(s)
	runtime.AddCleanup(s, forget, text)
	return s
}

// appendSupplement appends the logical types that the JSON form of a schema leaves out.
func appendSupplement(dst []byte, c *schemaContent) []byte {
	if c.logicalType != "" {
		dst = AppendJSONString(dst, c.logicalType)
	}
	part := func(index int, s *Schema) {
		if s != nil && s.supplement != "" {
			dst = fmt.Appendf(dst, "(%d%s)", index, s.supplement)
		}
	}
	part(0, c.key)
	part(1, c.value)
	for i, f := range c.fields {
		part(i, f.Schema)
	}
	return dst
}

func forget(text string) {
	interned.Lock()
	defer interned.Unlock()
	if p, found := interned.byText[text]; found && p.Value() == nil { // it may have been created again
		delete(interned.byText, text)
	}
}

// appendSchema appends the JSON form of a schema; field is the name of the field that it describes, or "".
func appendSchema(dst []byte, c *schemaContent, field string) []byte {
	dst = append(dst, `{"type":"`...)
	dst = append(dst, c.kind.String()...)
	dst = append(dst, '"')
	switch c.kind {
	case TypeArray:
		dst = append(dst, `,"items":`...)
		dst = append(dst, c.value.json...)
	case TypeMap:
		dst = append(dst, `,"keys":`...)
		dst = append(dst, c.key.json...)
		dst = append(dst, `,"values":`...)
		dst = append(dst, c.value.json...)
	case TypeStruct:
		dst = append(dst, `,"fields":[`...)
		for i, f := range c.fields {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(dst, f.Schema.json[:len(f.Schema.json)-1]...) // "field" comes last
			dst = append(dst, `,"field":`...)
			dst = AppendJSONString(dst, f.Name)
			dst = append(dst, '}')
		}
		dst = append(dst, ']')
	}
	dst = append(dst, `,"optional":`...)
	dst = strconv.AppendBool(dst, c.optional)
	if c.name != "" {
		dst = append(dst, `,"name":`...)
		dst = AppendJSONString(dst, c.name)
	}
	if c.hasVersion {
		dst = append(dst, `,"version":`...)
		dst = strconv.AppendInt(dst, int64(c.version), 10)
	}
	if c.hasDoc {
		dst = append(dst, `,"doc":`...)
		dst = AppendJSONString(dst, c.doc)
	}
	if len(c.params) > 0 {
		dst = append(dst, `,"parameters":{`...)
		for i, p := range c.params {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = AppendJSONString(dst, p.Key)
			dst = append(dst, ':')
			dst = AppendJSONString(dst, p.Value)
		}
		dst = append(dst, '}')
	}
	if c.hasDef {
		dst = append(dst, `,"default":`...)
		dst = c.def.AppendJSON(dst)
	}
	return append(dst, '}')
}
