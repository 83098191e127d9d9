package convert

import (
	"encoding/base64"
	"errors"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/footprint"
)

// Simple is the default converter of headers. It writes text, and reads text as what it looks like: a number, a boolean, a time, an
// array, a map, and else a string. It differs from Kafka's where that loses data: "1,2" is a string and not 1, so is anything
// that would be written back as another text, such as 00123 or [1.50], and a fraction that a float32 cannot hold is a float64.
var Simple = connect.ConverterClass{
	Class: "org.apache.kafka.connect.storage.SimpleHeaderConverter", Version: version,
	Doc: "Text, read as a number, a boolean, a time, an array or a map if it looks like one.",
	New: func(connect.Config, connect.Use) (connect.Converter, error) { return simpleConverter{}, nil },
}

type simpleConverter struct{}

func (simpleConverter) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	d, err := GuessType(data)
	if t := d.Type(); err != nil || data == nil || t == connect.TypeString || t == connect.TypeBytes {
		return d, err
	}
	var written [32]byte
	if d.IsNull() || string(appendSimple(written[:0], d.Schema, d.Value, false)) != string(data) {
		return connect.String(string(data)), nil
	}
	return d, nil
}

// GuessType reads the text of a header as what it looks like. Unlike [Simple] it also does so where the text cannot be restored, so
// 12.50 is the same number alone and within a map.
func GuessType(data []byte) (_ connect.Datum, err error) {
	if data == nil {
		return connect.Datum{}, nil
	}
	if !utf8.Valid(data) {
		return connect.Bytes(data), nil
	}
	text := string(data)
	p := simpleParser{text: text}
	if start := strings.TrimSpace(text); strings.HasPrefix(start, "[") || strings.HasPrefix(start, "{") {
		p.meter = newMeter(len(data))
		defer p.meter.close(&err)
		if err := p.meter.take(2 * footprint.JSON(data)); err != nil { // each item has a schema, too
			return connect.Datum{}, err
		}
	}
	if d, ok := p.value(0); ok && strings.TrimSpace(p.text[p.at:]) == "" && text != "" {
		return d, nil
	}
	return connect.String(text), nil
}

// simpleParser reads what looks like JSON with bare words.
type simpleParser struct {
	text  string
	at    int
	meter meter
}

// embed charges the schemas that an array or a map copies into its own. Short ones are charged with the items.
func (p *simpleParser) embed(bytes int) bool {
	const short = 256
	return bytes <= short || p.meter.Take(bytes)
}

func (p *simpleParser) space() {
	for p.at < len(p.text) && (p.text[p.at] == ' ' || p.text[p.at] >= '\t' && p.text[p.at] <= '\r') {
		p.at++
	}
}

func (p *simpleParser) take(c byte) bool {
	p.space()
	if p.at < len(p.text) && p.text[p.at] == c {
		p.at++
		return true
	}
	return false
}

const simpleDepth = 100

// value reads a value; depth is 0 for the whole text, where a quote is part of a string.
func (p *simpleParser) value(depth int) (connect.Datum, bool) {
	if depth > simpleDepth {
		return connect.Datum{}, false
	}
	switch {
	case p.take('['):
		return p.array(depth)
	case p.take('{'):
		return p.entries(depth)
	case depth > 0 && p.take('"'):
		return p.quoted()
	}
	start := p.at
	if depth == 0 {
		p.at = len(p.text)
	} else {
		for p.at < len(p.text) && !strings.ContainsRune(`,:{}[]"`, rune(p.text[p.at])) {
			p.at++
		}
	}
	word := strings.TrimSpace(p.text[start:p.at])
	switch word {
	case "":
		return connect.Datum{}, false
	case "null":
		return connect.Datum{}, true
	case "true", "false":
		return connect.Bool(word == "true"), true
	}
	if d, ok := temporal(unescapeColons(word)); ok {
		return d, true
	}
	return numeric(word)
}

func unescapeColons(word string) string { return strings.ReplaceAll(word, `\:`, ":") }

func (p *simpleParser) quoted() (connect.Datum, bool) {
	var out strings.Builder
	for ; p.at < len(p.text); p.at++ {
		switch c := p.text[p.at]; {
		case c == '"':
			p.at++
			if d, ok := temporal(unescapeColons(out.String())); ok {
				return d, true
			}
			return connect.String(out.String()), true
		case c == '\\' && p.at+1 < len(p.text) && (p.text[p.at+1] == '"' || p.text[p.at+1] == '\\'):
			p.at++
			out.WriteByte(p.text[p.at])
		default:
			out.WriteByte(c)
		}
	}
	return connect.Datum{}, false
}

func (p *simpleParser) array(depth int) (connect.Datum, bool) {
	var items []connect.Datum
	for !p.take(']') {
		if len(items) > 0 && !p.take(',') {
			return connect.Datum{}, false
		}
		d, ok := p.value(depth + 1)
		if !ok {
			return d, false
		}
		items = append(items, d)
	}
	schema := common(items)
	values := make([]connect.Value, len(items))
	for i, d := range items {
		values[i] = widen(schema, d.Value)
	}
	out := connect.Datum{Value: connect.ArrayValue(values...)}
	if schema != nil && p.embed(len(schema.JSON())) {
		out.Schema = connect.ArrayOf(schema)
	}
	return out, true
}

func (p *simpleParser) entries(depth int) (connect.Datum, bool) {
	var keys, values []connect.Datum
	for !p.take('}') {
		if len(keys) > 0 && !p.take(',') {
			return connect.Datum{}, false
		}
		key, ok := p.value(depth + 1)
		if !ok || key.IsNull() || !p.take(':') {
			return connect.Datum{}, false
		}
		value, ok := p.value(depth + 1)
		if !ok {
			return connect.Datum{}, false
		}
		keys, values = append(keys, key), append(values, value)
	}
	ks, vs := common(keys), common(values)
	entries := make([]connect.Entry, len(keys))
	for i := range keys {
		entries[i] = connect.Entry{Key: widen(ks, keys[i].Value), Value: widen(vs, values[i].Value)}
	}
	out := connect.Datum{Value: connect.MapValue(entries...)}
	if ks != nil && vs != nil && p.embed(len(ks.JSON())+len(vs.JSON())) {
		out.Schema = connect.MapOf(ks, vs)
	}
	return out, true
}

// common returns the schema that fits all, with numbers widened, and nil if there is none.
func common(all []connect.Datum) *connect.Schema {
	var schema *connect.Schema
	null := false
	for _, d := range all {
		switch {
		case d.IsNull():
			null = true
		case d.Schema == nil:
			return nil
		case schema == nil, schema == d.Schema:
			schema = d.Schema
		case schema.Name() == "" && d.Schema.Name() == "" && schema.Type() <= connect.TypeFloat64 && d.Schema.Type() <= connect.TypeFloat64:
			schema = connect.ScalarSchema(max(schema.Type(), d.Schema.Type()))
		default:
			return nil
		}
	}
	for _, d := range all {
		if (d.Type() == connect.TypeInt32 || d.Type() == connect.TypeInt64) && widen(schema, d.Value).Int() != d.Value.Int() {
			return nil // a float would round it
		}
	}
	if null && schema != nil {
		return schema.Optional()
	}
	return schema
}

func widen(s *connect.Schema, v connect.Value) connect.Value {
	if s == nil || v.IsNull() || s.Type() == v.Type() {
		return v
	}
	switch s.Type() {
	case connect.TypeInt8:
		return connect.Int8Value(int8(v.Int()))
	case connect.TypeInt16:
		return connect.Int16Value(int16(v.Int()))
	case connect.TypeInt32:
		return connect.Int32Value(int32(v.Int()))
	case connect.TypeInt64:
		return connect.Int64Value(v.Int())
	case connect.TypeFloat32:
		return connect.Float32Value(float32(v.Float()))
	case connect.TypeFloat64:
		f := v.Float()
		if v.Type() == connect.TypeFloat32 { // keep the digits that were read
			f, _ = strconv.ParseFloat(strconv.FormatFloat(f, 'g', -1, 32), 64)
		}
		return connect.Float64Value(f)
	}
	return v
}

func numeric(word string) (connect.Datum, bool) {
	if c := word[0]; c != '-' && c != '+' && (c < '0' || c > '9') || strings.ContainsAny(word, "xX_pPnN") {
		return connect.Datum{}, false
	}
	if n, err := strconv.ParseInt(word, 10, 64); err == nil {
		return narrow(n), true
	} else if errors.Is(err, strconv.ErrRange) {
		return connect.Datum{}, false
	}
	f, err := strconv.ParseFloat(word, 64)
	if err != nil {
		return connect.Datum{}, false
	}
	if f == math.Trunc(f) && math.Abs(f) < 1<<53 { // 1.0 and 1E3 are integers, as in Java
		return narrow(int64(f)), true
	}
	if short, err := strconv.ParseFloat(word, 32); err == nil && strconv.FormatFloat(short, 'g', -1, 32) == strconv.FormatFloat(f, 'g', -1, 64) {
		return connect.Datum{Schema: connect.Float32Schema, Value: connect.Float32Value(float32(short))}, true
	}
	return connect.Float64(f), true
}

func narrow(n int64) connect.Datum {
	switch {
	case n == int64(int8(n)):
		return connect.Datum{Schema: connect.Int8Schema, Value: connect.Int8Value(int8(n))}
	case n == int64(int16(n)):
		return connect.Datum{Schema: connect.Int16Schema, Value: connect.Int16Value(int16(n))}
	case n == int64(int32(n)):
		return connect.Int32(int32(n))
	}
	return connect.Int64(n)
}

func (simpleConverter) Encode(dst []byte, _ string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	if d.IsNull() {
		return nil, nil
	}
	return appendSimple(dst, d.Schema, d.Value, false), nil
}

func appendSimple(dst []byte, s *connect.Schema, v connect.Value, inside bool) []byte {
	if v.IsNull() {
		return append(dst, "null"...)
	}
	quote := func(text string) []byte {
		if !inside {
			return append(dst, text...)
		}
		text = strings.ReplaceAll(strings.ReplaceAll(text, `\`, `\\`), `"`, `\"`)
		return append(append(append(dst, '"'), text...), '"')
	}
	if s != nil && s.IsDecimal() {
		return append(dst, connect.DecimalText(v.Unscaled(), s.Scale())...)
	}
	if dst, isTime := AppendTime(dst, connect.Datum{Schema: s, Value: v}); isTime {
		return dst
	}
	switch v.Type() {
	case connect.TypeString:
		return quote(v.Str())
	case connect.TypeBytes:
		return quote(base64.StdEncoding.EncodeToString(v.Bytes()))
	case connect.TypeArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendSimple(dst, valuesOf(s), item, true)
		}
		return append(dst, ']')
	case connect.TypeMap:
		dst = append(dst, '{')
		for i, e := range connect.HashOrder(v.Entries()) {
			if i > 0 {
				dst = append(dst, ',')
			}
			var keys *connect.Schema
			if s != nil {
				keys = s.Keys()
			}
			dst = append(appendSimple(dst, keys, e.Key, true), ':')
			dst = appendSimple(dst, valuesOf(s), e.Value, true)
		}
		return append(dst, '}')
	case connect.TypeStruct:
		dst = append(dst, '{')
		for i, f := range v.StructSchema().Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(appendSimple(dst, nil, connect.StringValue(f.Name), true), ':')
			dst = appendSimple(dst, f.Schema, v.StructFields()[i], true)
		}
		return append(dst, '}')
	}
	return v.AppendExactString(dst)
}

func valuesOf(s *connect.Schema) *connect.Schema {
	if s == nil {
		return nil
	}
	return s.Values()
}
