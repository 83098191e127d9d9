package convert

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/registry/format"
)

// Avro writes records in Avro, with schemas in a registry.
var Avro = connect.ConverterClass{
	Class: "io.confluent.connect.avro.AvroConverter", Version: version, Aliases: []string{"io.apicurio.registry.utils.converter.AvroConverter"},
	Doc: "Avro, with the schema in a schema registry.", Config: slices.Concat(registryKeys, avroKeys),
	New: func(c connect.Config, use connect.Use) (connect.Converter, error) {
		fullNames := avroFullNames.Get(c)
		r, err := newRegistered(c, use, func(p format.Parsed) (*avroNode, error) { return parseAvro(p, fullNames) })
		style := avroStyle{metaData: avroMetaData.Get(c), scrub: avroScrub.Get(c)}
		return avroConverter{r, style, keepsNull(c, use), &Losses{}}, err
	},
}

var (
	avroMetaData  = connect.Optional("connect.meta.data", true, "Whether registered schemas have the properties of Kafka Connect, such as connect.name and connect.type.", connect.Lenient())
	avroFullNames = connect.Optional("enhanced.avro.schema.support", false, "Whether the branches of a union that is read are named with their namespace. Enumerations are written as strings either way.", connect.Lenient())
	avroScrub     = connect.Optional("scrub.invalid.names", false, "Whether names of records and fields that Avro does not allow are changed. Otherwise the registry refuses them.", connect.Lenient())

	avroKeys = connect.ConfigDef{avroMetaData, avroFullNames, avroScrub,
		connect.Refused("generalized.sum.type.support, discard.type.doc.default, allow.optional.map.keys, avro.remove.java.properties", "Remove the key.", "false"),
		connect.Refused("flatten.singleton.unions", "A union of one type is read as that type: remove the key.", "true"),
		connect.Refused("apicurio.*", "Set schema.registry.url to the registry's Confluent API, which ends with /apis/ccompat/v7."),
		connect.Ignored("specific.avro.reader, specific.avro.key.type, specific.avro.value.type, avro.use.logical.type.converters, avro.reflection.allow.null",
			"It selects Java classes."),
	}
)

type avroConverter struct {
	schemas  *registered[*avroNode]
	style    avroStyle
	keepNull bool
	*Losses
}

// NeedsSchemas implements task.SchemaNeeder.
func (avroConverter) NeedsSchemas() bool { return true }

func (c avroConverter) Encode(dst []byte, topic string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	if d.Schema == nil {
		if d.IsNull() {
			return nil, nil
		}
		return nil, errNoSchema
	}
	if d.IsNull() && d.Schema.IsOptional() {
		return nil, nil // a tombstone
	}
	s := d.Schema.Required() // what is null has no bytes
	id, err := c.schemas.id(topic, c.style.recordName(avroName(s)), s, func() (sr.Schema, error) { return sr.Schema{Schema: avroText(s, c.style)}, nil })
	if err != nil {
		return nil, err
	}
	c.checkDoubles(topic, d)
	var header sr.ConfluentHeader
	if dst, err = header.AppendEncode(dst, id, nil); err != nil {
		return nil, err
	}
	return c.append(dst, s, d.Value)
}

func (c avroConverter) append(dst []byte, s *connect.Schema, v connect.Value) ([]byte, error) {
	def, hasDefault := avroDefault(s)
	if v.IsNull() && !def.IsNull() && !(c.keepNull && s.IsOptional()) {
		v = def
	}
	if s.IsOptional() { // the branch of the union: null comes last if the Avro schema has a default
		branch := int64(1)
		if v.IsNull() != hasDefault {
			branch = 0
		}
		dst = binary.AppendVarint(dst, branch)
		if v.IsNull() {
			return dst, nil
		}
	}
	if v.Type() != s.Type() {
		return nil, fmt.Errorf("a value of type %s where the schema has %s", v.Type(), s.Type())
	}
	var err error
	switch s.Type() {
	case connect.TypeFloat32:
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v.Float()))), nil
	case connect.TypeFloat64:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v.Float())), nil
	case connect.TypeBoolean:
		if v.Bool() {
			return append(dst, 1), nil
		}
		return append(dst, 0), nil
	case connect.TypeString:
		return append(binary.AppendVarint(dst, int64(len(v.Str()))), v.Str()...), nil
	case connect.TypeBytes:
		return append(binary.AppendVarint(dst, int64(len(v.Bytes()))), v.Bytes()...), nil
	case connect.TypeArray:
		if n := len(v.Items()); n > 0 {
			dst = binary.AppendVarint(dst, int64(n))
		}
		for _, item := range v.Items() {
			if dst, err = c.append(dst, s.Values(), item); err != nil {
				return nil, err
			}
		}
		return append(dst, 0), nil
	case connect.TypeMap:
		if n := len(v.Entries()); n > 0 {
			dst = binary.AppendVarint(dst, int64(n))
		}
		for _, e := range connect.HashOrder(v.Entries()) {
			if dst, err = c.append(dst, s.Keys(), e.Key); err != nil {
				return nil, err
			}
			if dst, err = c.append(dst, s.Values(), e.Value); err != nil {
				return nil, err
			}
		}
		return append(dst, 0), nil
	case connect.TypeStruct:
		for i, f := range s.Fields() {
			if dst, err = c.append(dst, f.Schema, v.StructFields()[i]); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name, err)
			}
		}
		return dst, nil
	}
	return binary.AppendVarint(dst, v.Int()), nil
}

func (c avroConverter) Decode(topic string, h *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	return byHeaderOrPrefix(c.schemas.idHeader(h), data, func(header, data []byte) (connect.Datum, error) {
		return c.read(topic, header, data)
	})
}

func (c avroConverter) read(topic string, idHeader, data []byte) (_ connect.Datum, err error) {
	if data == nil {
		return connect.Datum{}, nil
	}
	n, rest, err := c.schemas.written(topic, idHeader, data)
	if err != nil {
		return connect.Datum{}, err
	}
	r := avroReader{meter: newMeter(len(data))}
	defer r.meter.close(&err)
	r.Reset(rest)
	v := r.value(n)
	if err := r.Finish(); err != nil {
		return connect.Datum{}, err
	}
	return connect.Datum{Schema: n.schema, Value: v}, nil
}

// avroNode is an Avro writer schema, with its equivalent in Connect.
type avroNode struct {
	name    string // of a record, enum or fixed, with its namespace
	kind    string // Avro's name of the type
	schema  *connect.Schema
	made    *connect.Schema // of a record: that of its structs, also where the field is optional
	items   *avroNode       // of an array or a map
	parts   []*avroNode     // fields of a record, branches of a union; nil: null
	symbols []connect.Value
	size    int  // of fixed
	pairs   bool // an array of records that is a map
	plain   bool // a union with null that is the other branch itself
}

// parseAvro makes the nodes of a schema.
func parseAvro(p format.Parsed, fullNames bool) (_ *avroNode, err error) {
	m := newMeter(0)
	defer m.close(&err)
	text, ok := p.(interface{ Format(string) string })
	if !ok {
		return nil, errors.New("the schema is not one of Avro")
	}
	tree, err := format.ParseJSON(text.Format("resolved"))
	if err != nil {
		return nil, err
	}
	parser := &avroParser{&m, map[string]*avroNode{}, fullNames}
	return parser.node(tree, "", false, nil)
}

// avroParser resolves named types, which a schema defines only once.
type avroParser struct {
	*meter
	named     map[string]*avroNode
	fullNames bool // branches of unions are named with their namespace
}

// node makes a node. def is the default of the field that has the type.
func (p *avroParser) node(tree *format.Node, space string, optional bool, def *format.Node) (*avroNode, error) {
	n, err := p.build(tree, space, optional, def)
	if err == nil {
		_, err = p.embed(n.schema, nil)
	}
	return n, err
}

func (p *avroParser) build(tree *format.Node, space string, optional bool, def *format.Node) (*avroNode, error) {
	switch tree.Kind {
	case format.Array:
		return p.union(tree, space)
	case format.String:
		if scalar := avroScalars[tree.Text]; scalar != nil {
			return p.use(avroNode{kind: tree.Text, schema: scalar}, optional, def), nil
		}
		name := fullAvroName(tree.Text, space)
		n, found := p.named[name]
		if !found {
			return nil, tree.Errorf("there is no type %s", name)
		}
		if n == nil {
			return nil, tree.Errorf("the type %s has a field of its own type, which a schema of Kafka Connect cannot have here", name)
		}
		return p.use(*n, optional, def), nil
	}
	kind := tree.Get("type")
	if kind == nil {
		return nil, tree.Errorf("a type is missing")
	}
	if kind.Kind != format.String {
		return p.node(kind, space, optional, def)
	}
	meaning := logical.Plain
	if l := tree.Get("logicalType"); l != nil {
		meaning = logical.ByAvro(kind.Text, l.Text, "")
	}
	n := &avroNode{kind: kind.Text, schema: avroScalars[kind.Text]}
	name := ""
	if t := tree.Get("name"); t != nil && (n.kind == "record" || n.kind == "error" || n.kind == "enum" || n.kind == "fixed") {
		if s := tree.Get("namespace"); s != nil {
			space = s.Text
		}
		name = fullAvroName(t.Text, space)
		if dot := len(name) - len(t.Text[lastDot(t.Text):]); dot > 0 {
			space = name[:dot-1]
		}
		p.named[name], n.name = nil, name
	}
	var err error
	switch {
	case meaning == logical.KafkaDate:
		n.schema = connect.DateSchema
	case meaning == logical.KafkaTime:
		n.schema = connect.TimeSchema
	case meaning == logical.KafkaTimestamp:
		n.schema = connect.TimestampSchema
	case meaning != logical.Plain && !meaning.IsKafka():
		n.schema = n.schema.WithLogicalType(meaning.Name)
	case n.kind == "int" && tree.Get("connect.type") != nil:
		switch tree.Get("connect.type").Text {
		case "int8":
			n.schema = connect.Int8Schema
		case "int16":
			n.schema = connect.Int16Schema
		}
	case n.kind == "bytes", n.kind == "fixed":
		n.schema = connect.BytesSchema
		if meaning == logical.KafkaDecimal {
			n.schema = connect.Decimal(avroInt(tree.Get("scale")))
			if precision := tree.Get("precision"); precision != nil && precision.Text != "64" {
				n.schema = n.schema.WithParam("connect.decimal.precision", precision.Text)
			}
		}
		if n.kind == "fixed" {
			n.size = avroInt(tree.Get("size"))
			n.schema = n.schema.WithParam("connect.fixed.size", fmt.Sprint(n.size))
		}
	case n.kind == "enum":
		params := []connect.Param{{Key: avroSpace + ".Enum", Value: name}}
		for _, s := range tree.Get("symbols").Items {
			n.symbols = append(n.symbols, connect.StringValue(s.Text))
			params = append(params, connect.Param{Key: avroSpace + ".Enum." + s.Text, Value: s.Text})
		}
		n.schema = connect.StringSchema.WithParams(params...)
	case n.kind == "map":
		if n.items, err = p.node(tree.Get("values"), space, false, nil); err != nil {
			return nil, err
		}
		n.schema = connect.MapOf(connect.StringSchema, n.items.schema)
	case n.kind == "array":
		if n.items, err = p.node(tree.Get("items"), space, false, nil); err != nil {
			return nil, err
		}
		n.schema = connect.ArrayOf(n.items.schema)
		if item := tree.Get("items"); n.items.kind == "record" && len(n.items.parts) == 2 && mapEntry(item, n.items.schema) {
			n.pairs, n.schema = true, connect.MapOf(n.items.parts[0].schema, n.items.parts[1].schema)
		}
	case n.kind == "record", n.kind == "error":
		n.kind = "record"
		var fields []connect.Field
		var docs []connect.Param
		if doc := tree.Get("doc"); doc != nil {
			docs = append(docs, connect.Param{Key: avroSpace + ".record.doc", Value: doc.Text})
		}
		for _, f := range tree.Get("fields").Items {
			part, err := p.node(f.Get("type"), space, false, f.Get("default"))
			if err != nil {
				return nil, err
			}
			n.parts = append(n.parts, part)
			fields = append(fields, connect.Field{Name: f.Get("name").Text, Schema: part.schema})
			if doc := f.Get("doc"); doc != nil {
				docs = append(docs, connect.Param{Key: avroSpace + ".field.doc." + f.Get("name").Text, Value: doc.Text})
			}
		}
		n.schema = connect.StructOf("", fields...).WithParams(docs...)
	}
	if n.schema == nil {
		return nil, tree.Errorf("there is no type %s", n.kind)
	}
	if p.finish(n, tree, name); name != "" {
		p.named[name] = n
	}
	return p.use(*n, optional, def), nil
}

// mapEntry reports whether a record is how a map with other keys than texts is written.
func mapEntry(tree *format.Node, s *connect.Schema) bool {
	if t := tree.Get("connect.internal.type"); t != nil && t.Text == "MapEntry" {
		return true
	}
	return s.Name() == avroSpace+".MapEntry"
}

// finish adds what Kafka Connect has written in addition to Avro's own properties.
func (p *avroParser) finish(n *avroNode, tree *format.Node, name string) {
	if doc := tree.Get("connect.doc"); doc != nil {
		n.schema = n.schema.WithDoc(doc.Text)
	}
	if v := tree.Get("connect.version"); v != nil {
		n.schema = n.schema.WithVersion(avroInt(v))
	}
	n.schema = n.schema.WithParams(ownParams(tree)...)
	if t := tree.Get("connect.name"); t != nil {
		name = t.Text
	}
	if name != "" && !logical.Of(n.schema).IsKafka() && !hasDefaultName(name) {
		n.schema = n.schema.Named(name)
	}
	p.setDefault(n, tree.Get("connect.default"))
}

// use returns a type as one field has it. Other fields of that type do not share its default.
func (p *avroParser) use(n avroNode, optional bool, def *format.Node) *avroNode {
	if _, own := n.schema.Default(); !own {
		p.setDefault(&n, def, connect.Param{Key: avroSpace + ".field.default", Value: "true"})
	}
	n.made = n.schema
	if optional {
		n.schema = n.schema.Optional()
	}
	return &n
}

// setDefault adds a default and its parameters, if it fits.
func (p *avroParser) setDefault(n *avroNode, def *format.Node, params ...connect.Param) {
	if def == nil || def.Kind == format.Null {
		return
	}
	if v, ok := p.avroDefault(n, def); ok && n.schema.Check(v) == nil {
		n.schema = n.schema.WithParams(params...).WithDefault(v)
	}
}

func hasDefaultName(name string) bool {
	const plain = avroSpace + ".ConnectDefault"
	return len(name) >= len(plain) && name[:len(plain)] == plain
}

func (p *avroParser) union(tree *format.Node, space string) (*avroNode, error) {
	n := &avroNode{kind: "union"}
	nulls := 0
	for _, branch := range tree.Items {
		if branch.Kind == format.String && branch.Text == "null" {
			nulls++
		}
	}
	n.plain = len(tree.Items)-nulls == 1
	var fields []connect.Field
	for _, branch := range tree.Items {
		if branch.Kind == format.String && branch.Text == "null" {
			n.parts = append(n.parts, nil)
			continue
		}
		part, err := p.node(branch, space, !n.plain || nulls > 0, nil)
		if err != nil {
			return nil, err
		}
		n.parts = append(n.parts, part)
		name := part.kind
		if t := branch.Get("name"); t != nil {
			name = t.Text[lastDot(t.Text):]
		} else if branch.Kind == format.String {
			name = branch.Text[lastDot(branch.Text):]
		}
		if p.fullNames && part.name != "" {
			name = part.name
		}
		fields = append(fields, connect.Field{Name: name, Schema: part.schema})
		if n.plain {
			n.schema = part.schema
		}
	}
	if n.plain {
		return n, nil
	}
	seen := map[string]bool{}
	for _, f := range fields {
		if seen[f.Name] {
			return nil, tree.Errorf("two branches of a union are called %s", f.Name)
		}
		seen[f.Name] = true
	}
	n.schema = connect.StructOf(avroSpace+".Union", fields...)
	if nulls > 0 {
		n.schema = n.schema.Optional()
	}
	return n, nil
}

var avroScalars = map[string]*connect.Schema{
	"int": connect.Int32Schema, "long": connect.Int64Schema, "float": connect.Float32Schema, "double": connect.Float64Schema,
	"boolean": connect.BoolSchema, "string": connect.StringSchema, "bytes": connect.BytesSchema,
}
