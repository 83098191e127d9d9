package restproxy

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/schema/avrojson"
)

// format is how keys and values of records are written in JSON.
type format string

const (
	binary     format = "BINARY" // as base64
	plainJSON  format = "JSON"
	text       format = "STRING" // version 3 only
	avro       format = "AVRO"
	jsonSchema format = "JSONSCHEMA"
	protobuf   format = "PROTOBUF"
)

var formats = []format{binary, plainJSON, text, avro, jsonSchema, protobuf}

// schemaTypes are the languages of the formats that need a schema.
var schemaTypes = map[format]sr.SchemaType{avro: sr.TypeAvro, jsonSchema: sr.TypeJSON, protobuf: sr.TypeProtobuf}

func (f format) needsSchema() bool { _, needs := schemaTypes[f]; return needs }

func formatOf(t sr.SchemaType) format {
	for f, of := range schemaTypes {
		if of == t {
			return f
		}
	}
	return avro
}

// UnmarshalJSON implements json.Unmarshaler.
func (f *format) UnmarshalJSON(b []byte) error {
	var name string
	if err := json.Unmarshal(b, &name); err != nil {
		return err
	}
	if *f = format(strings.ToUpper(name)); !slices.Contains(formats, *f) {
		return errBadRequest.with("%q is no format; the formats are %v.", name, formats)
	}
	return nil
}

// isNull reports whether a key or value is null, or left out.
func isNull(data json.RawMessage) bool { return len(data) == 0 || string(data) == "null" }

// encode returns the bytes of a key or value that has no schema.
func (f format) encode(data json.RawMessage) ([]byte, error) {
	if isNull(data) {
		return nil, nil
	}
	if f == plainJSON { // numbers and texts stay as they were written
		if isCompact(data) {
			return data, nil
		}
		var b bytes.Buffer
		err := json.Compact(&b, data)
		return b.Bytes(), err
	}
	s, ok := unquote(data)
	if f == text {
		if !ok {
			return nil, badRequest("data=%s is not a string.", beginning(data))
		}
		return []byte(s), nil
	}
	if !ok {
		return nil, badRequest("data=%s is not a base64 string.", beginning(data))
	}
	b, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(s, "="))
	if err != nil {
		return nil, badRequest("data=%s is not a valid base64 string.", beginning(data))
	}
	return b, nil
}

// isCompact reports whether valid JSON has no white space outside its strings. It costs a fraction of json.Compact, which validates again.
func isCompact(data json.RawMessage) bool {
	for i := 0; i < len(data); i++ {
		if data[i] <= ' ' {
			return false
		}
		if data[i] == '"' {
			for i++; i < len(data) && data[i] != '"'; i++ {
				if data[i] == '\\' {
					i++
				}
			}
		}
	}
	return true
}

// rawJSON returns JSON as it is written in a record.
func rawJSON(data []byte) (any, error) {
	if !utf8.Valid(data) || !json.Valid(data) {
		return nil, errors.New("it is not valid JSON")
	}
	return json.RawMessage(data), nil
}

// unquote reads a JSON string. One with half a surrogate pair is no text, and would be changed.
func unquote(data []byte) (string, bool) {
	var s string
	if data[0] != '"' || avrojson.HasHalfPair(data) || json.Unmarshal(data, &s) != nil {
		return "", false
	}
	return s, true
}

// beginning is what errors show of data.
func beginning(data []byte) string {
	const limit = 60
	if len(data) <= limit {
		return string(data)
	}
	return strings.ToValidUTF8(string(data[:limit]), "") + "…"
}
