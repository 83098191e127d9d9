// Package transform has the transforms and predicates of Apache Kafka and Debezium, which change records on their way
// or choose those that are changed, and the transform Sql.
//
// With a schema the output is Java's, byte for byte. Without one, a map has the same entries; their order, which in Java depends on the
// version of the JVM, is that of a new HashMap.
package transform

import (
	"errors"
	"fmt"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/weight"
)

// version is the Kafka version whose transforms these implement.
const version = "4.3.1"

const javaPackage = "org.apache.kafka.connect.transforms."

// Transforms lists the transforms.
var Transforms = concat(
	cast, extractField, flatten, headerFrom, hoistField, insertField, maskField, replaceField, setSchemaMetadata, timestampConverter,
	[]connect.TransformClass{dropHeaders, filter, insertHeader, regexRouter, timestampRouter, valueToKey},
	[]connect.TransformClass{byLogicalTableRouter, eventRouter, extractNewRecordState, readToInsertEvent},
	[]connect.TransformClass{sql},
)

func concat(all ...[]connect.TransformClass) (out []connect.TransformClass) {
	for _, classes := range all {
		out = append(out, classes...)
	}
	return out
}

// change modifies the key or the value of a record. d points to r.Key or to r.Value.
type change func(r *connect.Record, d *connect.Datum) error

// side is a transform that changes either the key or the value.
type side struct {
	convert.Losses
	name       string
	isKey      bool
	isKeyField func(name string) bool // see SetKeyFields; may be nil
	keyCheck   keyCheck
	change     change
}

func (s *side) Apply(r *connect.Record) (bool, error) {
	d := &r.Value
	if s.isKey {
		d = &r.Key
	}
	err := s.change(r, d)
	if errors.Is(err, errWithheld) {
		return false, nil
	}
	return true, err
}

// sided returns the classes NAME$Key and NAME$Value.
func sided(name, doc string, config connect.ConfigDef, make func(c connect.Config) (change, error)) []connect.TransformClass {
	return lossySided(name, doc, config, func(c connect.Config, _ *side) (change, error) { return make(c) })
}

// lossySided is sided for a transform that reports losses.
func lossySided(name, doc string, config connect.ConfigDef, make func(connect.Config, *side) (change, error)) []connect.TransformClass {
	class := func(suffix string) connect.TransformClass {
		return connect.TransformClass{
			Class: javaPackage + name + suffix, Version: version, Doc: doc, Config: config,
			New: func(c connect.Config) (_ connect.Transform, err error) {
				s := &side{name: name + suffix, isKey: suffix == "$Key"}
				if s.isKey {
					c = forKey(c)
				}
				if s.change, err = make(c, s); err != nil {
					return nil, err
				}
				return s, nil
			},
		}
	}
	return []connect.TransformClass{class("$Key"), class("$Value")}
}

// whole is a transform that needs the whole record.
type whole func(r *connect.Record) (keep bool, err error)

func (f whole) Apply(r *connect.Record) (bool, error) { return f(r) }

var replaceNull = connect.Optional("replace.null.with.default", false,
	"Whether a null in an optional field becomes the default of the field. For keys the default is true.")

// forKey returns the configuration of a transform that makes a key. Keys follow Kafka's default, because they select a partition, a row
// and a document.
func forKey(c connect.Config) connect.Config {
	if replaceNull.IsSet(c) {
		return c
	}
	return c.With(replaceNull.Info().Name, "true")
}

// field returns the value of a field of a struct. A null becomes the default if the field is required, or if replace is set.
func field(f connect.Field, v connect.Value, replace bool) connect.Value {
	if v.IsNull() && (replace || !f.Schema.IsOptional()) {
		v = connect.Datum{Schema: f.Schema, Value: v}.OrDefault()
	}
	return v
}

// isMap refuses a schema-free value that has no fields.
func isMap(d *connect.Datum, purpose string) error {
	if d.Type() != connect.TypeMap {
		return fmt.Errorf("Only Map objects supported in absence of schema for [%s], found: %s", purpose, d.Type())
	}
	return nil
}

func isStruct(d *connect.Datum, purpose string) error {
	if d.Type() != connect.TypeStruct {
		return fmt.Errorf("Only Struct objects supported for [%s], found: %s", purpose, d.Type())
	}
	return nil
}

// structOf is connect.StructOf for fields whose names come from users and records.
func structOf(fields []connect.Field) (*connect.Schema, error) {
	seen := make(map[string]bool, len(fields))
	for _, f := range fields {
		if seen[f.Name] {
			return nil, fmt.Errorf("Cannot create field because of field name duplication %s", f.Name)
		}
		seen[f.Name] = true
	}
	return connect.StructOf("", fields...), nil
}

// withFields returns the schema of a struct with other fields, and without a default.
func withFields(old *connect.Schema, fields []connect.Field) (*connect.Schema, error) {
	s, err := structOf(fields)
	if err != nil {
		return nil, err
	}
	if old.IsOptional() {
		s = s.Optional()
	}
	return envelope.Like(old, s), nil
}

// put sets an entry of a map, in its place or at the end.
func put(entries []connect.Entry, name string, v connect.Value) []connect.Entry {
	for i := range entries {
		if entries[i].Key.Type() == connect.TypeString && entries[i].Key.Str() == name {
			entries[i].Value = v
			return entries
		}
	}
	return append(entries, connect.Entry{Key: connect.StringValue(name), Value: v})
}

// memo caches the results for the most recent schemas.
type memo[T any] struct {
	mu    sync.Mutex
	made  map[*connect.Schema]T
	bytes int
}

// memoSize and memoBytes bound the schemas that a transform remembers: records can bring any number, of any size.
const memoSize, memoBytes = 64, 8 << 20

func (m *memo[T]) get(s *connect.Schema, make func() (T, error)) (T, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found, ok := m.made[s]; ok {
		return found, nil
	}
	made, err := make()
	if err != nil {
		return made, err
	}
	size := weight.OfSchema(s)
	if result, is := any(made).(*connect.Schema); is && result != nil {
		size = max(size, weight.OfSchema(result)) // a flat one can be far larger
	}
	if m.bytes += size; m.made == nil || len(m.made) >= memoSize || m.bytes > memoBytes {
		m.made, m.bytes = map[*connect.Schema]T{}, size
	}
	m.made[s] = made
	return made, nil
}

func notEmptyList(items []string) error {
	if len(items) == 0 {
		return errors.New("Empty list")
	}
	return nil
}
