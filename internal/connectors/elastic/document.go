package elastic

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// writer turns values into JSON as an index expects it: decimals are numbers, times are milliseconds since 1970.
type writer struct {
	compactMaps, replaceNull, plainTypes bool
	// datesTimestamp says that the index maps the field @timestamp of this value as a date, as a data stream does.
	datesTimestamp bool
}

// document returns the JSON object of a record. A string with a JSON object is taken unchanged; any other value that is not an object, such
// as a line of a log, becomes the field "message", beside "@timestamp".
func (w writer) document(r *connect.SinkRecord) ([]byte, error) {
	v := r.Value.Value
	switch v.Type() {
	case connect.TypeStruct:
		return w.append(nil, r.Value.Schema, v)
	case connect.TypeMap:
		if text, ok := v.Encoded(); ok && r.Value.Schema == nil { // JSON stays as it was written
			return oneLine(text), nil
		}
		text, err := w.append(nil, r.Value.Schema, v)
		if err == nil && text[0] != '{' {
			err = fmt.Errorf("a map whose keys are not strings cannot be a document")
		}
		return text, err
	case connect.TypeString:
		if text := strings.TrimSpace(v.Str()); strings.HasPrefix(text, "{") {
			if parsed, err := connect.ParseJSON([]byte(text)); err == nil && parsed.Type() == connect.TypeMap {
				return oneLine([]byte(text)), nil
			}
		}
	case connect.TypeBytes:
		return nil, fmt.Errorf("bytes cannot be a document: set value.converter to the format of the topic")
	}
	out := []byte("{")
	if !r.Time.IsZero() {
		out = append(out, `"@timestamp":`...)
		out = appendTime(out, r.Time)
		out = append(out, ',')
	}
	out = append(out, `"message":`...)
	out, err := w.append(out, r.Value.Schema, v)
	return append(out, '}'), err
}

// oneLine returns JSON text without line ends, which separate the items of a bulk request. Valid JSON has them only between
// tokens. The result may be text itself.
func oneLine(text []byte) []byte {
	for _, end := range []string{"\n", "\r"} {
		if bytes.IndexByte(text, end[0]) >= 0 {
			text = bytes.ReplaceAll(text, []byte(end), []byte(" "))
		}
	}
	if !utf8.Valid(text) {
		text = []byte(string([]rune(string(text)))) // each invalid byte becomes U+FFFD
	}
	return text
}

func appendTime(dst []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(dst, `"2006-01-02T15:04:05.000Z"`)
}

func (w writer) append(dst []byte, s *connect.Schema, v connect.Value) ([]byte, error) {
	if v.IsNull() {
		if s != nil && (w.replaceNull || !s.IsOptional()) {
			if def, has := s.Default(); has && !def.IsNull() {
				return w.append(dst, s, def)
			}
		}
		return append(dst, "null"...), nil
	}
	switch t := logical.Of(s); t {
	case logical.KafkaDate:
		return strconv.AppendInt(dst, t.Time(v.Int()).UnixMilli(), 10), nil
	case logical.KafkaDecimal:
		dst, _ = logical.AppendDecimal(dst, v.Unscaled(), s.Scale()) // JSON has exponents too
		return dst, nil
	}
	datesTimestamp := w.datesTimestamp
	w.datesTimestamp = false // for the values within
	var err error
	switch v.Type() {
	case connect.TypeStruct:
		dst = append(dst, '{')
		for i, f := range v.StructSchema().Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(connect.AppendJSONString(dst, f.Name), ':')
			d := connect.Datum{Schema: f.Schema, Value: v.StructFields()[i]}
			if datesTimestamp && f.Name == "@timestamp" && !d.IsNull() && isMisreadAsDate(d.Schema) {
				dst = appendDate(dst, d)
			} else if dst, err = w.append(dst, d.Schema, d.Value); err != nil {
				return nil, err
			}
		}
		return append(dst, '}'), nil
	case connect.TypeArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst, err = w.append(dst, valuesOf(s), item); err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	case connect.TypeMap:
		return w.appendMap(dst, s, v.Entries())
	}
	return v.AppendJSON(dst), nil
}

func valuesOf(s *connect.Schema) *connect.Schema {
	if s == nil {
		return nil
	}
	return s.Values()
}

// appendMap writes an object, or an array of objects with key and value: for keys that are not strings, or without compact.map.entries.
func (w writer) appendMap(dst []byte, s *connect.Schema, entries []connect.Entry) ([]byte, error) {
	object := s == nil || w.compactMaps && s.Keys().Type() == connect.TypeString
	var keys *connect.Schema
	if s != nil {
		keys = s.Keys()
	}
	open, end := byte('['), byte(']')
	if object {
		open, end = '{', '}'
	}
	dst = append(dst, open)
	for i, e := range entries {
		if i > 0 {
			dst = append(dst, ',')
		}
		var err error
		if object {
			dst = append(connect.AppendJSONString(dst, e.Key.Text()), ':')
		} else {
			dst = append(dst, `{"key":`...)
			if dst, err = w.append(dst, keys, e.Key); err != nil {
				return nil, err
			}
			dst = append(dst, `,"value":`...)
		}
		if dst, err = w.append(dst, valuesOf(s), e.Value); err != nil {
			return nil, err
		}
		if !object {
			dst = append(dst, '}')
		}
	}
	return append(dst, end), nil
}

// isMisreadAsDate reports whether a field of the type date would take the values of a schema for milliseconds, although they count other units.
func isMisreadAsDate(s *connect.Schema) bool {
	t := logical.Of(s)
	return t.IsTemporal() && t.Unit != 0 && t.Unit != time.Millisecond && t != logical.KafkaDate
}

// appendDate writes a value for a field of the type date. A time in another unit than milliseconds becomes ISO 8601, with all its digits.
func appendDate(dst []byte, d connect.Datum) []byte {
	at, ok := d.Time()
	if unit := logical.Of(d.Schema).Unit; !ok || unit == 0 || unit == time.Millisecond {
		return d.AppendJSON(dst)
	}
	return append(logical.ZonedTimestamp.AppendISO(append(dst, '"'), at), '"')
}

// withTime adds the field @timestamp to a document of a data stream, which must have one: the first of fields that it has, or the time
// of the record.
func withTime(document []byte, r *connect.SinkRecord, fields []string) []byte {
	value := r.Value.Value
	if value.Type() == connect.TypeString {
		value, _ = connect.ParseJSON(document) // the document is valid JSON
	}
	if _, has := value.Field("@timestamp"); has {
		return document
	}
	at := appendTime(nil, r.Time)
	for _, name := range fields {
		if v, has := value.Field(name); has && !v.IsNull() {
			at = appendDate(nil, connect.Datum{Schema: fieldSchema(r.Value, name), Value: v})
			break
		}
	}
	if strings.HasPrefix(string(document), `{"@timestamp":`) { // it was made of a value that is not an object
		return document
	}
	out := append([]byte(`{"@timestamp":`), at...)
	if string(document) != "{}" {
		out = append(out, ',')
	}
	return append(out, document[1:]...)
}

// fieldSchema returns the schema of a field that a struct or a map has, or nil.
func fieldSchema(d connect.Datum, name string) *connect.Schema {
	if s := d.StructSchema(); s != nil {
		return s.Fields()[s.FieldIndex(name)].Schema
	}
	return valuesOf(d.Schema)
}
