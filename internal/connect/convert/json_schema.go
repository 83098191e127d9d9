package convert

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// numericSchema is the key under which a schema keeps its text with decimal.format=NUMERIC.
type numericSchema struct{}

// schemaText returns the JSON of a schema. Only defaults that are decimals depend on decimal.format.
func (c *jsonConverter) schemaText(s *connect.Schema) string {
	if !c.numeric || !strings.Contains(s.JSON(), `"default":`) {
		return s.JSON()
	}
	return s.Cached(numericSchema{}, func() any { return string(c.appendSchema(nil, s, "")) }).(string)
}

// appendSchema appends a schema in the order of Kafka's converter, with defaults as this converter writes them.
func (c *jsonConverter) appendSchema(dst []byte, s *connect.Schema, field string) []byte {
	dst = append(dst, `{"type":"`+s.Type().String()+`"`...)
	switch s.Type() {
	case connect.TypeArray:
		dst = c.appendSchema(append(dst, `,"items":`...), s.Values(), "")
	case connect.TypeMap:
		dst = c.appendSchema(append(dst, `,"keys":`...), s.Keys(), "")
		dst = c.appendSchema(append(dst, `,"values":`...), s.Values(), "")
	case connect.TypeStruct:
		dst = append(dst, `,"fields":[`...)
		for i, f := range s.Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = c.appendSchema(dst, f.Schema, f.Name)
		}
		dst = append(dst, ']')
	}
	dst = strconv.AppendBool(append(dst, `,"optional":`...), s.IsOptional())
	if s.Name() != "" {
		dst = connect.AppendJSONString(append(dst, `,"name":`...), s.Name())
	}
	if version, has := s.Version(); has {
		dst = strconv.AppendInt(append(dst, `,"version":`...), int64(version), 10)
	}
	if s.Doc() != "" {
		dst = connect.AppendJSONString(append(dst, `,"doc":`...), s.Doc())
	}
	if len(s.Params()) > 0 {
		dst = append(dst, `,"parameters":{`...)
		for i, p := range s.Params() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = connect.AppendJSONString(dst, p.Key)
			dst = connect.AppendJSONString(append(dst, ':'), p.Value)
		}
		dst = append(dst, '}')
	}
	if def, has := s.Default(); has {
		if with, err := c.payload(append(dst, `,"default":`...), "the default", s, def); err == nil {
			dst = with
		}
	}
	if field != "" {
		dst = connect.AppendJSONString(append(dst, `,"field":`...), field)
	}
	return append(dst, '}')
}

// parseSchema is schemaOf for a text.
func (m *meter) parseSchema(text []byte) (*connect.Schema, error) {
	v, err := connect.ParseJSONExact(text)
	if err != nil {
		return nil, err
	}
	return m.embed(m.schemaOf(v))
}

// schemaOf reads the JSON form of a schema; nil for null.
func (m *meter) schemaOf(v connect.Value) (*connect.Schema, error) {
	if v.IsNull() {
		return nil, nil
	}
	name, _ := v.Field("type")
	s, err := m.bareSchema(name.Str(), v)
	if err != nil {
		return nil, err
	}
	if f, _ := v.Field("optional"); f.Bool() {
		s = s.Optional()
	}
	if f, _ := v.Field("name"); f.Type() == connect.TypeString {
		s = s.Named(f.Str())
	}
	if f, _ := v.Field("version"); f.Type() == connect.TypeInt64 {
		s = s.WithVersion(int(int32(f.Int())))
	}
	if f, _ := v.Field("doc"); f.Type() == connect.TypeString {
		s = s.WithDoc(f.Str())
	}
	params, _ := v.Field("parameters")
	var all []connect.Param
	for _, e := range params.Entries() {
		if e.Value.Type() != connect.TypeString {
			return nil, fmt.Errorf("the parameter %s is not a text", e.Key.Str())
		}
		all = append(all, connect.Param{Key: e.Key.Str(), Value: e.Value.Str()})
	}
	s = s.WithParams(all...)
	if f, has := v.Field("default"); has && !f.IsNull() {
		def, err := m.fit("the default", s, f, true)
		if err != nil {
			return nil, err
		}
		s = s.WithDefault(def)
	}
	return s, nil
}

func (m *meter) bareSchema(name string, v connect.Value) (*connect.Schema, error) {
	part := func(name string) (*connect.Schema, error) {
		f, _ := v.Field(name)
		s, err := m.embed(m.schemaOf(f))
		if err == nil && s == nil {
			err = errors.New("it is missing")
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
		return s, nil
	}
	for t := connect.TypeInt8; t <= connect.TypeBytes; t++ {
		if name == t.String() {
			return connect.ScalarSchema(t), nil
		}
	}
	switch name {
	case "array":
		items, err := part("items")
		if err != nil {
			return nil, err
		}
		return connect.ArrayOf(items), nil
	case "map":
		keys, err := part("keys")
		if err != nil {
			return nil, err
		}
		values, err := part("values")
		if err != nil {
			return nil, err
		}
		return connect.MapOf(keys, values), nil
	case "struct":
		list, _ := v.Field("fields")
		if list.Type() != connect.TypeArray {
			return nil, errors.New(`a struct has no array "fields"`)
		}
		fields := make([]connect.Field, len(list.Items()))
		seen := map[string]bool{}
		for i, item := range list.Items() {
			field, _ := item.Field("field")
			if field.Type() != connect.TypeString || seen[field.Str()] {
				return nil, fmt.Errorf(`field %d has no name of its own in "field"`, i)
			}
			seen[field.Str()] = true
			s, err := m.embed(m.schemaOf(item)) // which is an object: it has "field"
			if err != nil {
				return nil, fmt.Errorf("the field %s: %w", field.Str(), err)
			}
			fields[i] = connect.Field{Name: field.Str(), Schema: s}
		}
		return connect.StructOf("", fields...), nil
	}
	return nil, fmt.Errorf("unknown type %q", name)
}
