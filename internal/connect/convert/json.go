package convert

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/weight"
)

// JSON writes and reads JSON, with schemas.enable in an envelope that has the schema:
//
//	{"schema":{"type":"string","optional":false},"payload":"hello"}
var JSON = connect.ConverterClass{
	Class: "org.apache.kafka.connect.json.JsonConverter", Version: version,
	Doc:    "JSON, with schemas.enable in an envelope that has the schema.",
	Config: connect.ConfigDef{schemasEnable, schemasCacheSize, decimalFormat, replaceNull, schemaContent, schemasDetect},
	New: func(c connect.Config, use connect.Use) (connect.Converter, error) {
		j := &jsonConverter{
			use:     use,
			schemas: schemasEnable.Get(c), detects: schemasDetect.Get(c), cacheSize: schemasCacheSize.Get(c),
			replaceNull: replaceNull.Get(c) || use == connect.ForKey && !replaceNull.IsSet(c),
			numeric:     strings.EqualFold(decimalFormat.Get(c), "NUMERIC"),
		}
		if text := schemaContent.Get(c); text != "" {
			m := newMeter(len(text))
			defer m.Reset()
			var err error
			if j.fixed, err = m.parseSchema([]byte(text)); err != nil {
				return nil, fmt.Errorf("schema.content: %w", err)
			}
		}
		return j, nil
	},
}

var (
	schemasEnable = connect.Optional("schemas.enable", true, "Whether each key or value is an envelope with the fields schema and "+
		"payload.", connect.Importance("HIGH"), connect.InGroup("Schemas", 0, "MEDIUM", "Enable Schemas"))
	schemasCacheSize = connect.Optional("schemas.cache.size", 1000, "How many converted schemas are cached.",
		connect.Importance("HIGH"), connect.InGroup("Schemas", 1, "MEDIUM", "Schema Cache Size"))
	decimalFormat = connect.Optional("decimal.format", "BASE64", "How decimals are written: BASE64 gives a string of their bytes, "+
		"and NUMERIC a JSON number. Case is ignored.",
		connect.Importance("LOW"), connect.InGroup("Serialization", 0, "MEDIUM", "Decimal Format"), connect.Trimmed(), connect.Check(func(s string) error {
			if !strings.EqualFold(s, "BASE64") && !strings.EqualFold(s, "NUMERIC") {
				return errors.New("it is BASE64 or NUMERIC")
			}
			return nil
		}))
	replaceNull = connect.Optional("replace.null.with.default", false, "Whether a null in an optional field becomes the default of "+
		"the field. For keys the default is true.",
		connect.Importance("LOW"), connect.InGroup("Serialization", 1, "MEDIUM", "Replace null with default"))
	schemaContent = connect.Optional("schema.content", "", "A fixed schema for reading records that have no envelope. It does not "+
		"affect writing.",
		connect.NullDefault(), connect.Importance("HIGH"), connect.InGroup("Schemas", 2, "MEDIUM", "Schema Content"))
	schemasDetect = connect.Optional("schemas.detect", false, "Whether a sink with schemas.enable=false reads envelopes too: objects that "+
		"have only payload and a valid schema. Only Millrace has this key.", connect.Importance("LOW"))
)

type jsonConverter struct {
	Losses
	use                           connect.Use
	schemas, numeric, replaceNull bool
	detects                       bool // schemas.detect
	fixed                         *connect.Schema

	cacheSize int
	small     schemaCache
	last      lastSchema
}

// schemaCache has schemas by their text in envelopes.
type schemaCache struct {
	mu    sync.RWMutex
	known map[string]*connect.Schema
	bytes int64
}

// largeSchemas is shared by all converters, since each task has its own and records can bring any schema.
var largeSchemas schemaCache

func (c *schemaCache) get(text []byte) (s *connect.Schema, found bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	s, found = c.known[string(text)]
	return s, found
}

// put empties a full cache first.
func (c *schemaCache) put(text []byte, s *connect.Schema, size int64, maxEntries int, maxBytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += size; c.known == nil || len(c.known) >= maxEntries || c.bytes > maxBytes {
		c.known, c.bytes = map[string]*connect.Schema{}, size
	}
	c.known[string(text)] = s
}

// cacheBytes is the maximum memory for the schemas above smallSchema, and smallCacheBytes that for the others of one converter.
const cacheBytes, smallCacheBytes, smallSchema = 32 << 20, 4 << 20, 16 << 10

func (c *jsonConverter) Decode(_ string, _ *[]connect.RawHeader, data []byte) (d connect.Datum, err error) {
	m := newMeter(len(data))
	defer m.close(&err)
	d, err = c.decode(&m, data)
	if err != nil && !json.Valid(data) {
		err = fmt.Errorf("%w; %s", err, remedy(c.use, data))
	}
	return d, err
}

func (c *jsonConverter) decode(m *meter, data []byte) (connect.Datum, error) {
	if data == nil {
		return connect.Datum{}, nil
	}
	if !c.schemas && !(c.detects && beginsLikeEnvelope(data)) {
		return m.parseLazily(data)
	}
	if s, payload := c.last.split(data); s != nil && m.Take(footprint.JSON(payload)) {
		if v, ok := m.usualPayload(s, payload, c.replaceNull); ok {
			return connect.Datum{Schema: s, Value: v}, nil
		}
		m.Give(int(m.Used()))
	}
	if err := m.take(footprint.JSON(data)); err != nil { // for the members, the schema and the payload
		return connect.Datum{}, err
	}
	if c.fixed != nil && c.schemas {
		return c.typed(m, c.fixed, data)
	}
	members, err := connect.SplitJSON(data)
	if err != nil && !json.Valid(data) {
		return connect.Datum{}, err
	}
	if len(members) != 2 || members[0].Name == members[1].Name || !envelope(members[0].Name) || !envelope(members[1].Name) {
		if !c.schemas {
			return m.parseLazily(data)
		}
		return connect.Datum{}, fmt.Errorf(`with schemas.enable a record is an object with "schema" and "payload", and nothing more; %s`, remedy(c.use, data))
	}
	schema, payload := members[0].Value, members[1].Value
	if members[0].Name == "payload" {
		schema, payload = payload, schema
	}
	s, err := c.schema(m, schema)
	if err != nil && !c.schemas && m.Err() == nil {
		return m.parseLazily(data)
	}
	if err != nil {
		return connect.Datum{}, fmt.Errorf("the schema of the record: %w", err)
	}
	if s == nil {
		return m.parseLazily(payload)
	}
	c.last.remember(s, schema)
	return c.typed(m, s, payload)
}

// beginsLikeEnvelope spares plain JSON the search for its members.
func beginsLikeEnvelope(data []byte) bool {
	const space = " \t\r\n"
	rest, isObject := bytes.CutPrefix(bytes.TrimLeft(data, space), []byte("{"))
	rest = bytes.TrimLeft(rest, space)
	return isObject && (bytes.HasPrefix(rest, []byte(`"schema"`)) || bytes.HasPrefix(rest, []byte(`"payload"`)))
}

func envelope(name string) bool { return name == "schema" || name == "payload" }

// schema returns the schema with this text, mostly from the cache; nil for null.
func (c *jsonConverter) schema(m *meter, text []byte) (*connect.Schema, error) {
	s, found := c.small.get(text)
	if !found {
		s, found = largeSchemas.get(text)
	}
	if found {
		return s, nil
	}
	before := m.Used()
	s, err := m.parseSchema(text)
	if err != nil {
		return nil, err
	}
	switch size := m.Used() - before + int64(len(text)); {
	case c.cacheSize <= 0:
	case size > smallSchema:
		largeSchemas.put(text, s, size, cacheBytes/smallSchema, cacheBytes)
	default:
		c.small.put(text, s, size, c.cacheSize, smallCacheBytes)
	}
	return s, nil
}

func (c *jsonConverter) typed(m *meter, s *connect.Schema, text []byte) (connect.Datum, error) {
	if v, ok := m.usualPayload(s, text, c.replaceNull); ok {
		return connect.Datum{Schema: s, Value: v}, nil
	}
	v, err := connect.ParseJSONExact(text)
	if err != nil {
		return connect.Datum{}, err
	}
	v, err = m.fit("the payload", s, v, c.replaceNull)
	return connect.Datum{Schema: s, Value: v}, err
}

// fit turns schema-free JSON into a value of the schema. A field that is absent or required gets its default whatever replaceNull says.
func (m *meter) fit(where string, s *connect.Schema, v connect.Value, replaceNull bool) (connect.Value, error) {
	if err := m.step(valueSteps + len(where)); err != nil {
		return v, err
	}
	where = brief(where)
	if v.IsNull() {
		if def, has := s.Default(); has {
			if replaceNull || !s.IsOptional() {
				v = def
			}
			return v, m.take(weight.Of(def)) // a sink may write the default for a null, too
		} else if s.IsOptional() {
			return v, nil
		}
		return v, fmt.Errorf("%s is null, and its schema of type %s is not optional", where, s.Type())
	}
	wrong := func() (connect.Value, error) {
		text := v.AppendJSON(nil)
		m.Step(len(text))
		return connect.Value{}, fmt.Errorf("%s is %.40s, and its schema is %s", where, text, s.Type())
	}
	switch t := s.Type(); t {
	case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64:
		n := v.Int()
		if v.Type() == connect.TypeFloat64 { // such as 1e3, which counts by its digits and not by its double
			whole, err := m.decimalOf(where, 0, v)
			if err != nil || !whole.Unscaled().IsInt64() {
				return wrong()
			}
			n = whole.Unscaled().Int64()
		} else if v.Type() != connect.TypeInt64 {
			return wrong()
		}
		switch {
		case t == connect.TypeInt8 && n == int64(int8(n)):
			return connect.Int8Value(int8(n)), nil
		case t == connect.TypeInt16 && n == int64(int16(n)):
			return connect.Int16Value(int16(n)), nil
		case t == connect.TypeInt32 && n == int64(int32(n)):
			return connect.Int32Value(int32(n)), nil
		case t == connect.TypeInt64:
			return connect.Int64Value(n), nil
		}
		return wrong()
	case connect.TypeFloat32, connect.TypeFloat64:
		f := v.Float()
		switch v.Type() {
		case connect.TypeInt64, connect.TypeFloat64:
		case connect.TypeString: // as these are written
			var err error
			if f, err = strconv.ParseFloat(v.Str(), 64); err != nil || !strings.HasSuffix(v.Str(), "N") && !strings.HasSuffix(v.Str(), "Infinity") {
				return wrong()
			}
		default:
			return wrong()
		}
		if t == connect.TypeFloat32 {
			return connect.Float32Value(float32(f)), nil
		}
		if text, rounded := roundedAs(t, v); rounded {
			return connect.NumberValue(text), nil
		}
		return connect.Float64Value(f), nil
	case connect.TypeBoolean, connect.TypeString:
		if v.Type() != t {
			return wrong()
		}
		return v, nil
	case connect.TypeBytes:
		if s.IsDecimal() && (v.Type() == connect.TypeInt64 || v.Type() == connect.TypeFloat64) {
			return m.decimalOf(where, s.Scale(), v)
		}
		b, err := base64.StdEncoding.DecodeString(v.Str())
		if v.Type() != connect.TypeString || err != nil {
			return wrong()
		}
		return connect.BytesValue(b), nil
	case connect.TypeArray:
		if v.Type() != t {
			return wrong()
		}
		if err := m.take(len(v.Items()) * weight.Slot); err != nil {
			return v, err
		}
		items := make([]connect.Value, len(v.Items()))
		for i, item := range v.Items() {
			var err error
			if items[i], err = m.fit(fmt.Sprintf("%s[%d]", where, i), s.Values(), item, replaceNull); err != nil {
				return v, err
			}
		}
		return connect.ArrayValue(items...), nil
	case connect.TypeMap:
		return m.fitMap(where, s, v, replaceNull)
	case connect.TypeStruct:
		if v.Type() != connect.TypeMap {
			return wrong()
		}
		if err := m.take(weight.OfFields(s)); err != nil {
			return v, err
		}
		fields, present := make([]connect.Value, len(s.Fields())), make([]bool, len(s.Fields()))
		for _, e := range v.Entries() {
			if at := s.FieldIndex(e.Key.Str()); at >= 0 { // others are left out, as in Java
				fields[at], present[at] = e.Value, true
			}
		}
		for i, f := range s.Fields() {
			if s.Name() == oneOf && fields[i].IsNull() && f.Schema.IsOptional() {
				continue // a branch of a union that is not taken, which its default must not fill
			}
			var err error
			if fields[i], err = m.fit(where+"."+f.Name, f.Schema, fields[i], replaceNull || !present[i]); err != nil {
				return v, err
			}
		}
		return connect.StructValue(s, fields...), nil
	}
	return wrong()
}

// numberText returns the text of a number that ParseJSONExact has read.
func numberText(v connect.Value) []byte {
	if text, ok := v.Encoded(); ok {
		return text
	}
	return strconv.AppendInt(nil, v.Int(), 10)
}

// roundedAs reports whether t is a float that would round a JSON number, and then returns the text of the number.
func roundedAs(t connect.Type, v connect.Value) (text []byte, rounded bool) {
	if v.Type() != connect.TypeInt64 && v.Type() != connect.TypeFloat64 {
		return nil, false
	}
	switch t {
	case connect.TypeFloat32:
		text = numberText(v)
		return text, !logical.FloatReproduces(text, float64(float32(v.Float())), 32)
	case connect.TypeFloat64:
		text = numberText(v)
		return text, !logical.FloatReproduces(text, v.Float(), 64)
	}
	return nil, false
}

func (m *meter) fitMap(where string, s *connect.Schema, v connect.Value, replaceNull bool) (connect.Value, error) {
	var pairs []connect.Entry
	if s.Keys().Type() == connect.TypeString {
		if v.Type() != connect.TypeMap {
			return v, fmt.Errorf("%s is a map with text for keys, and not a JSON object", where)
		}
		pairs = v.Entries()
	} else {
		if v.Type() != connect.TypeArray {
			return v, fmt.Errorf("%s is a map with keys of type %s, and not a JSON array of pairs", where, s.Keys().Type())
		}
		for i, item := range v.Items() {
			pair := item.Items()
			if len(pair) != 2 {
				return v, fmt.Errorf("%s[%d] is not a pair of a key and a value", where, i)
			}
			pairs = append(pairs, connect.Entry{Key: pair[0], Value: pair[1]})
		}
	}
	if err := m.take(len(pairs) * 2 * weight.Slot); err != nil {
		return v, err
	}
	entries := make([]connect.Entry, len(pairs))
	for i, p := range pairs {
		var err error
		if entries[i].Key, err = m.fit("a key of "+where, s.Keys(), p.Key, replaceNull); err != nil {
			return v, err
		}
		if entries[i].Value, err = m.fit(where+"."+p.Key.Text(), s.Values(), p.Value, replaceNull); err != nil {
			return v, err
		}
	}
	return connect.MapValue(entries...), nil
}

// decimalOf returns the bytes of a number, which must have no more digits after its point than the scale.
func (m *meter) decimalOf(where string, scale int, v connect.Value) (connect.Value, error) {
	text := numberText(v)
	mantissa, exponent, _ := strings.Cut(strings.ToLower(string(text)), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	shift, err := strconv.Atoi(exponent)
	if exponent != "" && err != nil || max(shift, -shift) > 10_000 {
		return v, fmt.Errorf("%s is %.40s, a number that is too long", where, text)
	}
	if err := m.step(len(mantissa) * len(mantissa) / valueSteps); err != nil { // SetString takes quadratic time
		return v, err
	}
	unscaled, ok := new(big.Int).SetString(whole+fraction, 10)
	if !ok {
		return v, fmt.Errorf("%s is %.40s, which is not a number", where, text)
	}
	power := scale - len(fraction) + shift
	if max(power, -power) > 20_000 { // the scale comes with the record
		return v, fmt.Errorf("%s is %.40s, and its schema has %d digits after the point", where, text, scale)
	}
	if digits := max(power, -power); !m.Take(digits) || !m.Step(valueSteps*digits) {
		return v, m.Err()
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(power, -power))), nil)
	if power >= 0 {
		return connect.DecimalValue(unscaled.Mul(unscaled, factor)), nil
	}
	rest := new(big.Int)
	if unscaled.QuoRem(unscaled, factor, rest); rest.Sign() != 0 {
		return v, fmt.Errorf("%s is %.40s, and its schema has %d digits after the point", where, text, scale)
	}
	return connect.DecimalValue(unscaled), nil
}

func (c *jsonConverter) Encode(dst []byte, topic string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	out, err := c.encode(dst, d)
	if len(out) > len(dst) {
		c.checkText(topic, out[len(dst):], d.Value)
	}
	return out, err
}

func (c *jsonConverter) encode(dst []byte, d connect.Datum) ([]byte, error) {
	if d.Schema == nil && d.IsNull() {
		return nil, nil
	}
	var err error
	if !c.schemas {
		return c.payload(dst, "the value", d.Schema, d.Value)
	}
	if d.Schema == nil {
		dst = append(dst, `{"schema":null,"payload":`...)
	} else {
		dst = append(dst, `{"schema":`...)
		dst = append(dst, c.schemaText(d.Schema)...)
		dst = append(dst, `,"payload":`...)
	}
	if dst, err = c.payload(dst, "the value", d.Schema, d.Value); err != nil {
		return nil, err
	}
	return append(dst, '}'), nil
}

// payload appends a value. It checks the fields of a struct against the schema, since no earlier step does.
func (c *jsonConverter) payload(dst []byte, where string, s *connect.Schema, v connect.Value) ([]byte, error) {
	if s == nil {
		return v.AppendJSON(dst), nil
	}
	if v.IsNull() {
		def, has := s.Default()
		if has && !def.IsNull() && (c.replaceNull || !s.IsOptional()) {
			return c.payload(dst, where, s, def)
		}
		if s.IsOptional() || has {
			return append(dst, "null"...), nil
		}
		return nil, fmt.Errorf("%s is null, and its schema of type %s is not optional", where, s.Type())
	}
	if v.Type() != s.Type() {
		return nil, fmt.Errorf("%s is of type %s, and its schema is %s", where, v.Type(), s.Type())
	}
	var err error
	switch s.Type() {
	case connect.TypeBytes:
		if c.numeric && s.IsDecimal() {
			return append(dst, connect.DecimalText(v.Unscaled(), s.Scale())...), nil
		}
	case connect.TypeArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst, err = c.payload(dst, where, s.Values(), item); err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	case connect.TypeMap:
		return c.mapPayload(dst, where, s, v)
	case connect.TypeStruct:
		if len(v.StructFields()) != len(s.Fields()) {
			return nil, fmt.Errorf("%s is a struct of another schema", where)
		}
		dst = append(dst, '{')
		for i, f := range s.Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = connect.AppendJSONString(dst, f.Name)
			dst = append(dst, ':')
			if dst, err = c.payload(dst, f.Name, f.Schema, v.StructFields()[i]); err != nil {
				return nil, err
			}
		}
		return append(dst, '}'), nil
	}
	return v.AppendJSON(dst), nil
}

func (c *jsonConverter) mapPayload(dst []byte, where string, s *connect.Schema, v connect.Value) ([]byte, error) {
	text := s.Keys().Type() == connect.TypeString
	open, shut := byte('['), byte(']')
	if text {
		open, shut = '{', '}'
	}
	var err error
	dst = append(dst, open)
	for i, e := range connect.HashOrder(v.Entries()) {
		if i > 0 {
			dst = append(dst, ',')
		}
		if !text {
			dst = append(dst, '[')
		}
		if dst, err = c.payload(dst, "a key of "+brief(where), s.Keys(), e.Key); err != nil {
			return nil, err
		}
		if text {
			dst = append(dst, ':')
		} else {
			dst = append(dst, ',')
		}
		if dst, err = c.payload(dst, where, s.Values(), e.Value); err != nil {
			return nil, err
		}
		if !text {
			dst = append(dst, ']')
		}
	}
	return append(dst, shut), nil
}
