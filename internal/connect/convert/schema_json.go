package convert

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/weight"
	"github.com/millrace-io/millrace/registry/format"
)

// JSONSchema writes records in JSON, with schemas in a registry.
var JSONSchema = connect.ConverterClass{
	Class: "io.confluent.connect.json.JsonSchemaConverter", Version: version,
	Doc: "JSON, with the schema in a schema registry.", Config: slices.Concat(registryKeys, jsonSchemaKeys),
	New: func(c connect.Config, use connect.Use) (connect.Converter, error) {
		optional := unlessIndexed
		if notRequired.Get(c) {
			optional = always
		} else if notRequired.IsSet(c) {
			optional = never
		}
		made := &schemaConverter{json: &jsonConverter{numeric: schemaDecimals.Get(c) == "NUMERIC", replaceNull: !keepsNull(c, use)}}
		made.dropsUnknown = !failUnknown.Get(c)
		var err error
		made.schemas, err = newRegistered(c, use, func(p format.Parsed) (jsonSchema, error) {
			return parseJSONSchema(p, optional, made.noMaps)
		})
		return made, err
	},
}

var (
	notRequired = connect.Optional("use.optional.for.nonrequired", false,
		"Whether a property that is not required may be null. If the key is not set, it may unless a Connect converter wrote the schema.")
	schemaDecimals = connect.Optional("decimal.format", "BASE64", "How decimals are written: BASE64 or NUMERIC.", connect.OneOf("BASE64", "NUMERIC"))
	failUnknown    = connect.Optional("json.fail.unknown.properties", true,
		"Whether a sink fails at a property that the record's schema does not declare. With false the property is dropped.", connect.Lenient())

	jsonSchemaKeys = connect.ConfigDef{notRequired, schemaDecimals, failUnknown,
		connect.Refused("object.additional.properties, generate.index.for.unions", "Remove the key.", "true"),
		connect.Refused("generalized.sum.type.support, flatten.singleton.unions, ignore.modern.dialects, scrub.invalid.names", "Remove the key.", "false"),
		connect.Refused("json.fail.invalid.schema", "Records are checked for the types and required fields of their schema only: remove the key.", "false"),
		connect.Refused("json.indent.output", "Records are written on one line: remove the key.", "false"),
		connect.Ignored("json.key.type, json.value.type, json.oneof.for.nullables, json.schema.spec.version, json.schema.scan.packages, json.write.dates.iso8601, type.property",
			"It applies to Java classes."),
	}
)

const (
	jsonSpace = "io.confluent.connect.json"
	oneOf     = jsonSpace + ".OneOf"
)

// optionality says when a property that is not required is an optional field.
type optionality uint8

const (
	never optionality = iota
	// unlessIndexed excepts the properties with connect.index, because converters write no list of required properties.
	unlessIndexed
	always
)

type schemaConverter struct {
	Losses
	schemas      *registered[jsonSchema]
	json         *jsonConverter
	noMaps       bool
	dropsUnknown bool // json.fail.unknown.properties=false
}

// AvoidMaps makes additionalProperties count as undeclared. The worker calls it before the first record if a transform refuses maps.
func (c *schemaConverter) AvoidMaps() { c.noMaps = true }

// NeedsSchemas implements task.SchemaNeeder.
func (*schemaConverter) NeedsSchemas() bool { return true }

func (c *schemaConverter) Encode(dst []byte, topic string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	if d.Schema == nil {
		if d.IsNull() {
			return nil, nil
		}
		return nil, errNoSchema
	}
	if d.IsNull() && d.Schema.IsOptional() {
		return nil, nil // a tombstone
	}
	s := d.Schema.Required()
	id, err := c.schemas.id(topic, s.Name(), s, func() (sr.Schema, error) {
		return sr.Schema{Schema: string(appendJSONSchema(nil, s, -1, c.json.numeric)), Type: sr.TypeJSON}, nil
	})
	if err != nil {
		return nil, err
	}
	var header sr.ConfluentHeader
	if dst, err = header.AppendEncode(dst, id, nil); err != nil {
		return nil, err
	}
	out, err := c.append(dst, "the value", s, d.Value)
	if err == nil {
		c.checkText(topic, out[len(dst):], d.Value)
	}
	return out, err
}

func (c *schemaConverter) Decode(topic string, h *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	return byHeaderOrPrefix(c.schemas.idHeader(h), data, func(header, data []byte) (connect.Datum, error) {
		return c.read(topic, header, data)
	})
}

func (c *schemaConverter) read(topic string, idHeader, data []byte) (_ connect.Datum, err error) {
	if data == nil {
		return connect.Datum{}, nil
	}
	s, rest, err := c.schemas.written(topic, idHeader, data)
	if err != nil {
		return connect.Datum{}, err
	}
	m := newMeter(len(data))
	defer m.close(&err)
	v, err := m.parse(rest)
	if err != nil {
		return connect.Datum{}, err
	}
	var found mismatch
	v, err = m.fit("the value", s.schema, m.shaped(s.guide, v, &found), c.json.replaceNull)
	if err == nil && found.loses {
		if !c.dropsUnknown {
			return connect.Datum{}, connect.Fatal(fmt.Errorf("a record of %s has the property %.100q, which its JSON Schema does not declare "+
				"by name, so the sink would not get it. To drop it, set value.converter.json.fail.unknown.properties=false (or the same "+
				"for key.converter) where that converter is set: in the connector, or else in the worker's file. To keep it, declare it in "+
				"the producer's schema, produce such records again, and move the sink's offsets past the old ones", topic, found.lost))
		}
		// Verdict: exception: The topic keeps the undeclared properties. JSON Schema lets any producer add one, which would stop every sink of
		// the topic.
		c.Lose(topic, undeclared, "have properties that their JSON Schema does not declare, which the converter has dropped. "+
			"Add them to the schema.")
	}
	return connect.Datum{Schema: s.schema, Value: v}, err
}

// append writes a value as JsonConverter does, except for unions and for maps whose keys are not strings.
func (c *schemaConverter) append(dst []byte, where string, s *connect.Schema, v connect.Value) (_ []byte, err error) {
	where = brief(where)
	if def, has := s.Default(); has && v.IsNull() && (c.json.replaceNull || !s.IsOptional()) {
		v = def
	}
	if v.IsNull() || v.Type() != s.Type() {
		return c.json.payload(dst, where, s, v)
	}
	switch s.Type() {
	case connect.TypeArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst, err = c.append(dst, where, s.Values(), item); err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	case connect.TypeMap:
		before, between, behind, open, shut := "", ":", "", byte('{'), byte('}')
		if !plainKeys(s) {
			before, between, behind, open, shut = `{"key":`, `,"value":`, "}", '[', ']'
		}
		dst = append(dst, open)
		for i, e := range connect.HashOrder(v.Entries()) {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst, err = c.append(append(dst, before...), "a key of "+where, s.Keys(), e.Key); err != nil {
				return nil, err
			}
			if dst, err = c.append(append(dst, between...), where+"."+e.Key.String(), s.Values(), e.Value); err != nil {
				return nil, err
			}
			dst = append(dst, behind...)
		}
		return append(dst, shut), nil
	case connect.TypeStruct:
		if s.Name() == oneOf {
			for i, f := range s.Fields() {
				if branch := v.StructFields()[i]; !branch.IsNull() {
					return c.append(dst, where, f.Schema, branch)
				}
			}
			return append(dst, "null"...), nil
		}
		dst = append(dst, '{')
		for i, f := range s.Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(connect.AppendJSONString(dst, f.Name), ':')
			if dst, err = c.append(dst, f.Name, f.Schema, v.StructFields()[i]); err != nil {
				return nil, fmt.Errorf("%s.%w", where, err)
			}
		}
		return append(dst, '}'), nil
	}
	return c.json.payload(dst, where, s, v)
}

// shaped turns JSON into the form that JsonConverter reads: a map with other keys than texts is an array of pairs there, a union an
// object with the branch. It adds to found what does not fit the schema.
func (m *meter) shaped(s *connect.Schema, v connect.Value, found *mismatch) connect.Value {
	if m.violates(s, v) {
		found.violations++
	}
	if _, rounded := roundedAs(s.Type(), v); rounded {
		found.rounded++
	}
	switch {
	case !m.Step(valueSteps) || !m.Take((len(v.Items())+2*len(v.Entries()))*weight.Slot):
		return v // and fit fails
	case s.Type() == connect.TypeArray && v.Type() == connect.TypeArray:
		items := make([]connect.Value, len(v.Items()))
		for i, item := range v.Items() {
			items[i] = m.shaped(s.Values(), item, found)
		}
		return connect.ArrayValue(items...)
	case s.Type() == connect.TypeMap && v.Type() == connect.TypeMap:
		entries := slices.Clone(v.Entries())
		for i := range entries {
			entries[i].Value = m.shaped(s.Values(), entries[i].Value, found)
		}
		if s.Keys().Type() != connect.TypeString {
			return v
		}
		return connect.MapValue(entries...)
	case s.Type() == connect.TypeMap && v.Type() == connect.TypeArray:
		pairs := make([]connect.Value, len(v.Items()))
		entries := make([]connect.Entry, len(v.Items()))
		for i, item := range v.Items() {
			key, _ := item.Field("key")
			value, _ := item.Field("value")
			key, value = m.shaped(s.Keys(), key, found), m.shaped(s.Values(), value, found)
			pairs[i], entries[i] = connect.ArrayValue(key, value), connect.Entry{Key: key, Value: value}
		}
		if s.Keys().Type() == connect.TypeString { // they may be null
			return connect.MapValue(entries...)
		}
		return connect.ArrayValue(pairs...)
	case s.Type() != connect.TypeStruct || v.IsNull():
		return v
	case s.Name() == oneOf:
		return m.branch(s, v, found)
	case v.Type() == connect.TypeMap:
		entries := slices.Clone(v.Entries())
		for i, e := range entries {
			if at := s.FieldIndex(e.Key.Str()); at >= 0 {
				entries[i].Value = m.shaped(s.Fields()[at].Schema, e.Value, found)
			} else {
				found.drop(e)
			}
		}
		return connect.MapValue(entries...)
	}
	return v
}

// valueCount counts a value and those within it.
func valueCount(v connect.Value) int {
	n := 1
	for _, item := range v.Items() {
		n += valueCount(item)
	}
	for _, e := range v.Entries() {
		n += valueCount(e.Value)
	}
	return n
}

// appendJSONSchema writes a schema as Confluent's converter does. index is the position in a struct, or -1.
func appendJSONSchema(dst []byte, s *connect.Schema, index int, numeric bool) []byte {
	text := func(key, value string) {
		dst = append(append(dst, ",\""...), key...)
		dst = connect.AppendJSONString(append(dst, "\":"...), value)
	}
	appendIndex := func() {
		if index >= 0 {
			dst = strconv.AppendInt(append(dst, `,"connect.index":`...), int64(index), 10)
		}
	}
	if s.Name() == oneOf {
		dst = append(dst, `{"oneOf":[`...)
		if s.IsOptional() {
			dst = append(dst, `{"type":"null"},`...)
		}
		for i, f := range s.Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendJSONSchema(dst, f.Schema.Required(), i, numeric)
		}
		dst = append(dst, ']')
		appendIndex()
		return append(dst, '}')
	}
	if s.IsOptional() {
		dst = appendJSONSchema(append(dst, `{"oneOf":[{"type":"null"},`...), s.Required(), -1, numeric)
		dst = append(dst, ']')
		appendIndex()
		return append(dst, '}')
	}
	kind := map[connect.Type]string{connect.TypeInt8: "integer", connect.TypeInt16: "integer", connect.TypeInt32: "integer", connect.TypeInt64: "integer",
		connect.TypeFloat32: "number", connect.TypeFloat64: "number", connect.TypeBoolean: "boolean", connect.TypeString: "string", connect.TypeBytes: "string",
		connect.TypeArray: "array", connect.TypeMap: "object", connect.TypeStruct: "object"}[s.Type()]
	if s.IsDecimal() && numeric {
		kind = "number"
	}
	if s.Type() == connect.TypeMap && !plainKeys(s) {
		kind = "array"
	}
	dst = append(append(append(dst, `{"type":"`...), kind...), '"')
	own := ""
	switch s.Type() {
	case connect.TypeBoolean, connect.TypeString:
	case connect.TypeFloat32:
		own = "float32"
	case connect.TypeFloat64:
		own = "float64"
	case connect.TypeArray:
		dst = appendJSONSchema(append(dst, `,"items":`...), s.Values(), -1, numeric)
	case connect.TypeMap:
		own = "map"
		if kind == "object" {
			dst = appendJSONSchema(append(dst, `,"additionalProperties":`...), s.Values(), -1, numeric)
			break
		}
		dst = appendJSONSchema(append(dst, `,"items":{"type":"object","properties":{"key":`...), s.Keys(), 0, numeric)
		dst = append(appendJSONSchema(append(dst, `,"value":`...), s.Values(), 1, numeric), "}}"...)
	case connect.TypeStruct:
		dst = append(dst, `,"properties":{`...)
		for i, f := range s.Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendJSONSchema(append(connect.AppendJSONString(dst, f.Name), ':'), f.Schema, i, numeric)
		}
		dst = append(dst, '}')
	default:
		own = s.Type().String()
	}
	if s.Name() != "" {
		text("title", s.Name())
	}
	if s.Doc() != "" {
		text("description", s.Doc())
	}
	if def, has := s.Default(); has && !def.IsNull() {
		c := schemaConverter{json: &jsonConverter{numeric: numeric}}
		if value, err := c.append(nil, "", s, def); err == nil {
			dst = append(append(dst, `,"default":`...), value...)
		}
	}
	if own != "" {
		text("connect.type", own)
	}
	if version, has := s.Version(); has {
		dst = strconv.AppendInt(append(dst, `,"connect.version":`...), int64(version), 10)
	}
	open := false
	for _, p := range s.Params() {
		if strings.HasPrefix(p.Key, jsonSpace) {
			continue
		}
		if open {
			text(p.Key, p.Value)
			continue
		}
		open = true
		dst = append(connect.AppendJSONString(append(dst, `,"connect.parameters":{`...), p.Key), ':')
		dst = connect.AppendJSONString(dst, p.Value)
	}
	if open {
		dst = append(dst, '}')
	}
	appendIndex()
	return append(dst, '}')
}

func parseJSONSchema(text format.Parsed, optional optionality, noMaps bool) (jsonSchema, error) {
	plain := &jsonSchemaParser{optional: optional, noMaps: noMaps}
	schema, err := plain.parse(text)
	if err != nil || plain.unions == 0 {
		return jsonSchema{schema, schema}, err
	}
	guide, err := (&jsonSchemaParser{optional: optional, noMaps: noMaps, goal: guideOutsideUnion}).parse(text)
	return jsonSchema{schema, guide}, err
}

func (p *jsonSchemaParser) parse(text format.Parsed) (_ *connect.Schema, err error) {
	m := newMeter(0)
	defer m.close(&err)
	p.meter = &m
	p.open = map[*format.Node]bool{}
	if p.root, err = format.ParseJSON(text.Canonical()); err != nil {
		return nil, err
	}
	if err := p.readReferences(text); err != nil {
		return nil, err
	}
	return p.schema(p.root)
}

// A parserGoal says which part of a jsonSchema is being made.
type parserGoal uint8

const (
	recordSchema parserGoal = iota
	guideOutsideUnion
	guideInUnion
)

type jsonSchemaParser struct {
	*meter
	root          *format.Node
	documents     []document                    // of other subjects
	documentRoots map[*format.Node]*format.Node // the root of the document of each $ref in them
	optional      optionality
	noMaps        bool
	open          map[*format.Node]bool // references that are being read
	merges        int                   // merged schemas that are being read
	goal          parserGoal
	unions        int // with several branches, so far
}

func (p *jsonSchemaParser) schema(n *format.Node) (*connect.Schema, error) {
	return p.embed(p.described(n))
}

func (p *jsonSchemaParser) described(n *format.Node) (*connect.Schema, error) {
	if n.Get("allOf") != nil || n.Get("$ref") != nil && n.Get("properties") != nil {
		return p.merged(n)
	}
	if p.goal == guideInUnion && n.Get("$ref") != nil && (n.Get("const") != nil || n.Get("enum") != nil) {
		return p.merged(n)
	}
	if ref := n.Get("$ref"); ref != nil {
		target, err := p.target(ref)
		if err != nil {
			return nil, err
		}
		if target == p.root || p.open[target] {
			return nil, ref.Errorf("%s contains itself, which a schema of Kafka Connect cannot do here", ref.Text)
		}
		p.open[target] = true
		defer delete(p.open, target)
		return p.described(target)
	}
	branches := n.Get("oneOf")
	if branches == nil {
		branches = n.Get("anyOf")
	}
	if branches != nil && n.Get("properties") != nil {
		branches = withProperties(branches, n)
	}
	kind := n.Get("type")
	if branches != nil && kind != nil && n.Get("properties") == nil {
		var err error
		if branches, err = p.withType(branches, n); err != nil {
			return nil, err
		}
	}
	if branches == nil && kind != nil && kind.Kind == format.Array { // "type": ["null", "string"]
		branches = oneForEachType(n)
	}
	if branches != nil {
		return p.union(branches)
	}
	s, err := p.bare(n)
	if err != nil {
		return nil, err
	}
	if t := n.Get("title"); t != nil && t.Text != "" {
		s = s.Named(t.Text)
	}
	if v := n.Get("connect.version"); v != nil {
		s = s.WithVersion(avroInt(v))
	}
	if d := n.Get("description"); d != nil {
		s = s.WithDoc(d.Text)
	}
	s = s.WithParams(ownParams(n)...)
	if p.goal == guideInUnion {
		s = s.WithParams(constraints(n)...)
	}
	if def := n.Get("default"); def != nil && def.Kind != format.Null {
		v, err := connect.ParseJSONExact([]byte(def.String()))
		if err == nil {
			v, err = p.fit("the default", s, p.shaped(s, v, new(mismatch)), true)
		}
		if err == nil { // a default is only an annotation, which need not be valid
			s = s.WithDefault(v)
		}
	}
	return s, nil
}

func (p *jsonSchemaParser) bare(n *format.Node) (*connect.Schema, error) {
	own := ""
	if t := n.Get("connect.type"); t != nil {
		own = t.Text
	}
	if values := n.Get("enum"); values != nil {
		return enumSchema(n, values.Items)
	}
	if value := n.Get("const"); value != nil && n.Get("type") == nil {
		return enumSchema(n, []*format.Node{value})
	}
	kind := ""
	if t := n.Get("type"); t != nil {
		kind = t.Text
	} else if n.Get("properties") != nil {
		kind = "object"
	}
	switch kind {
	case "boolean":
		return connect.BoolSchema, nil
	case "integer", "number":
		if s := map[string]*connect.Schema{"int8": connect.Int8Schema, "int16": connect.Int16Schema, "int32": connect.Int32Schema, "int64": connect.Int64Schema,
			"float32": connect.Float32Schema, "float64": connect.Float64Schema, "bytes": connect.BytesSchema}[own]; s != nil {
			return s, nil
		}
		if kind == "integer" {
			return connect.Int64Schema, nil
		}
		return connect.Float64Schema, nil
	case "string":
		if own == "bytes" {
			return connect.BytesSchema, nil
		}
		return connect.StringSchema, nil
	case "array":
		items := n.Get("items")
		if items == nil {
			return nil, n.Errorf("Array schema did not specify the items type")
		}
		if key, value := items.Get("properties").Get("key"), items.Get("properties").Get("value"); own == "map" && key != nil && value != nil {
			ks, err := p.schema(key)
			if err != nil {
				return nil, err
			}
			vs, err := p.schema(value)
			if err != nil {
				return nil, err
			}
			return connect.MapOf(ks, vs), nil
		}
		s, err := p.schema(items)
		if err != nil {
			return nil, err
		}
		return connect.ArrayOf(s), nil
	case "object":
		if values := n.Get("additionalProperties"); own == "map" && values != nil {
			s, err := p.schema(values)
			if err != nil {
				return nil, err
			}
			return connect.MapOf(connect.StringSchema, s), nil
		}
		values := n.Get("additionalProperties")
		if values != nil && !p.noMaps && n.Get("properties") == nil && n.Get("patternProperties") == nil {
			if s, err := p.schema(values); err == nil { // values of any type have no schema, and count as undeclared properties
				return connect.MapOf(connect.StringSchema, s), nil
			}
		}
		return p.object(n)
	case "":
		return nil, n.Errorf(`%.80s allows values of any type, which Kafka Connect cannot describe: add "type" to it`, n.String())
	}
	return nil, n.Errorf("a value of type %q has no schema in Kafka Connect", kind)
}

// enumSchema returns the type that the values of an enum share.
func enumSchema(n *format.Node, values []*format.Node) (*connect.Schema, error) {
	listed := slices.DeleteFunc(slices.Clone(values), func(v *format.Node) bool { return v.Kind == format.Null })
	var s *connect.Schema
	switch {
	case slices.ContainsFunc(listed, func(v *format.Node) bool { return v.Kind != listed[0].Kind }):
		return nil, n.Errorf("the values of an enum have different types")
	case len(listed) == 0 || listed[0].Kind == format.String:
		params := []connect.Param{{Key: jsonSpace + ".Enum"}}
		for _, v := range listed {
			params = append(params, connect.Param{Key: jsonSpace + ".Enum." + v.Text, Value: v.Text})
		}
		s = connect.StringSchema.WithParams(params...)
	case listed[0].Kind == format.Bool:
		s = connect.BoolSchema
	case listed[0].Kind != format.Number:
		return nil, n.Errorf("the values of an enum are objects or arrays")
	case slices.ContainsFunc(listed, func(v *format.Node) bool { return strings.ContainsAny(v.Text, ".eE") }):
		s = connect.Float64Schema
	default:
		s = connect.Int64Schema
	}
	if len(listed) < len(values) {
		s = s.Optional()
	}
	return s, nil
}

func (p *jsonSchemaParser) object(n *format.Node) (*connect.Schema, error) {
	type placed struct {
		connect.Field
		index int
	}
	var all []placed
	properties := n.Get("properties")
	if properties == nil {
		return connect.StructOf(""), nil
	}
	for i, name := range properties.Keys {
		s, err := p.schema(properties.Items[i])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		required := n.Get("required")
		_, defaulted := s.Default()
		optional := p.optional == always || p.optional == unlessIndexed && !defaulted && properties.Items[i].Get("connect.index") == nil
		if optional && (required == nil || !slices.ContainsFunc(required.Items, func(r *format.Node) bool { return r.Text == name })) {
			s = s.Optional()
		}
		index := i
		if at := properties.Items[i].Get("connect.index"); at != nil {
			index = avroInt(at)
		}
		all = append(all, placed{connect.Field{Name: name, Schema: s}, index})
	}
	slices.SortStableFunc(all, func(a, b placed) int { return a.index - b.index })
	fields := make([]connect.Field, len(all))
	for i, f := range all {
		fields[i] = f.Field
	}
	return connect.StructOf("", fields...), nil
}

func (p *jsonSchemaParser) union(branches *format.Node) (*connect.Schema, error) {
	if p.goal == guideOutsideUnion {
		p.goal = guideInUnion
		defer func() { p.goal = guideOutsideUnion }()
	}
	var fields []connect.Field
	null := false
	for _, branch := range branches.Items {
		if t := branch.Get("type"); t != nil && t.Text == "null" {
			null = true
			continue
		}
		s, err := p.schema(branch)
		if err != nil {
			return nil, err
		}
		fields = append(fields, connect.Field{Name: fmt.Sprintf("%s.field.%d", oneOf, len(fields)), Schema: s.Optional()})
	}
	var s *connect.Schema
	switch len(fields) {
	case 0:
		return nil, errors.New("a union has only null")
	case 1:
		s = fields[0].Schema
		if !null {
			s = s.Required()
		}
		return s, nil
	default:
		p.unions++
		s = connect.StructOf(oneOf, fields...)
	}
	if null {
		s = s.Optional()
	}
	return s, nil
}
