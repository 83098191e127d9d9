package jdbc

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// field is a named value of a record.
type field struct {
	name    string
	schema  *connect.Schema // nil: schema-free
	value   connect.Value
	logical string        // the SQL type of a logical type that convert has read; the value is then in text form
	plain   connect.Value // the value before convert

	key         bool
	epoch       bool // timestamp.fields.list names it
	digits      keyDigits
	fine        bool // the value may have digits that Kafka Connect's types lack
	rounded     bool // fitNumbers has rounded a number
	unavailable bool // the value is a placeholder, or a header says that it was not sent
	lacksSRID   bool // the value is a point that has had one
}

// row is the change that a record makes to a table.
type row struct {
	table  string
	action action
	fields []field // those of the key first

	rekeyed  bool              // the row had another key before
	filtered bool              // the record has envelope.FilteredHeader
	change   *incompleteChange // nil: the record is not part of one
	skipped  string            // why a change is ignored; "": the record is no change

	// These are zero in a row that is no record of a topic.
	mark         connect.Mark
	changedKey   string // the value of digits.ChangedKeyHeader
	checkCascade bool
	record       *connect.SinkRecord // valid during the call of put
	blockedBy    *foreignKey         // the last transaction has left the deletion out, because it would cascade
}

type action uint8

const (
	store action = iota
	remove
	removeAll
	ignore
)

// rowMapper turns records into rows.
type rowMapper struct {
	table, mode          string // table.name.format, pk.mode
	stringColumn         string
	precision            string   // key.precision.mode
	keys, fields, epochs []string // pk.fields, fields.whitelist, timestamp.fields.list
	remove, defaults     bool     // delete.enabled, replace.null.with.default
	keyDefaults          bool     // a null in the primary key becomes the default, because replace.null.with.default is not set
	plain                bool     // logical.type.handling.mode=plain
	unavailable          unavailable.Placeholder
	events               *eventRules // nil: the records are not read as change events
}

var kafkaColumns = []string{"__connect_topic", "__connect_partition", "__connect_offset"}

func (w *rowMapper) tableOf(topic string) string {
	if w.events != nil {
		topic = strings.ReplaceAll(topic, ".", "_")
	}
	return strings.ReplaceAll(w.table, "${topic}", topic)
}

func (w *rowMapper) row(r *connect.SinkRecord) (row, error) {
	if w.events != nil {
		return w.eventRow(*r)
	}
	return w.flatRow(r, w.tableOf(r.Topic))
}

// flatRow maps a record whose value has the columns.
func (w *rowMapper) flatRow(r *connect.SinkRecord, table string) (out row, err error) {
	out.table = table
	out.rekeyed = !header(r, oldKeyHeader).IsNull()
	out.filtered = !header(r, envelope.FilteredHeader).IsNull()
	if r.Value.IsNull() {
		out.action = remove
	}
	if out.action == remove && !w.remove {
		return out, errors.New("the record has no value, and delete.enabled is false")
	}
	plain := r.Value.Schema != nil && r.Value.Type() == connect.TypeString && w.mode != "record_value"
	count, err := countFields(r.Value)
	if err != nil && out.action == store && !plain {
		return out, fmt.Errorf("the value: %w", err)
	}
	keys, err := w.primaryKey(r)
	if err != nil {
		return out, err
	}
	isKey := func(name string) bool { return slices.ContainsFunc(keys, func(k field) bool { return k.name == name }) }
	out.fields = w.appendFields(slices.Grow(keys, count), r.Value, func(name string) bool { return !isKey(name) && selects(w.fields, name) })
	if plain && isKey(w.stringColumn) {
		return out, fmt.Errorf("string.output.value.column.name is %q, which is a column of the primary key", w.stringColumn)
	}
	if plain {
		out.fields = append(out.fields, field{name: w.stringColumn, schema: connect.StringSchema.Optional(), value: r.Value.Value})
	}
	if len(out.fields) == 0 {
		return out, errors.New("the record has no field for a column")
	}
	unchanged := envelope.FieldsIn(r.Headers, envelope.UnchangedHeader)
	for i := range out.fields {
		f := &out.fields[i]
		if f.name == "" || strings.ContainsRune(f.name, 0) {
			return out, fmt.Errorf("a column can't have the name %q", f.name)
		}
		f.epoch = slices.Contains(w.epochs, f.name)
		f.unavailable = w.unavailable.Is(f.value) || slices.Contains(unchanged, f.name)
		if f.unavailable && f.key {
			return out, fmt.Errorf("the record lacks the value of the key column %q; %s", f.name, unavailable.Advice)
		}
	}
	return out, nil
}

// primaryKey applies pk.mode.
func (w *rowMapper) primaryKey(r *connect.SinkRecord) (out []field, err error) {
	inKey := func(name string) bool { return selects(w.keys, name) }
	switch w.mode {
	case "kafka":
		names := w.keys
		if len(names) == 0 {
			names = kafkaColumns
		}
		tp := r.Mark.TopicPartition()
		out = []field{
			{name: names[0], schema: connect.StringSchema, value: connect.StringValue(r.Mark.Origin()), key: true},
			{name: names[1], schema: connect.Int32Schema, value: connect.Int32Value(tp.Partition), key: true},
			{name: names[2], schema: connect.Int64Schema, value: connect.Int64Value(r.Mark.Offset()), key: true},
		}
	case "record_key":
		if r.Key.IsNull() {
			return nil, errNoKey
		}
		var key []field
		switch _, err := countFields(r.Key); {
		case err == nil:
			key = w.appendFields(nil, r.Key, inKey)
		case len(w.keys) != 1:
			return nil, errors.New("the key is a single value, so pk.fields must have exactly one name")
		default:
			key = []field{{name: w.keys[0], schema: r.Key.Schema, value: r.Key.Value}}
		}
		if out, err = w.key(key); err != nil {
			return nil, fmt.Errorf("the key: %w", err)
		}
	case "record_header":
		var headers []field
		for _, h := range r.Headers {
			if h.Key != digits.ChangedKeyHeader {
				headers = append(headers, field{name: h.Key, schema: h.Value.Schema, value: h.Value.Value})
			}
		}
		if out, err = w.key(headers); err != nil {
			return nil, fmt.Errorf("the headers: %w", err)
		}
	case "record_value":
		if out, err = w.key(w.appendFields(nil, r.Value, inKey)); err != nil {
			return nil, fmt.Errorf("the value: %w", err)
		}
	}
	return out, nil
}

// key picks the fields of the primary key.
func (w *rowMapper) key(from []field) (out []field, err error) {
	names := w.keys
	if len(names) == 0 {
		for _, c := range from {
			names = append(names, c.name)
		}
	}
	if len(names) == 0 {
		return nil, errors.New("it has no field for the primary key")
	}
	for _, name := range names {
		at := slices.IndexFunc(from, func(c field) bool { return c.name == name })
		if at < 0 {
			return nil, fmt.Errorf("it has no field %s, which pk.fields names", name)
		}
		c := from[at]
		c.key = true
		if w.keyDefaults {
			c.value = connect.Datum{Schema: c.schema, Value: c.value}.OrDefault()
		}
		w.applyPrecision(&c)
		out = append(out, c)
	}
	return out, nil
}

// selects reports whether a list has a name. An empty list selects all names.
func selects(list []string, name string) bool { return len(list) == 0 || slices.Contains(list, name) }

// countFields fails unless a value is a struct, or a map whose keys are strings.
func countFields(d connect.Datum) (int, error) {
	switch d.Type() {
	case connect.TypeStruct:
		return len(d.StructFields()), nil
	case connect.TypeMap:
		if slices.ContainsFunc(d.Entries(), func(e connect.Entry) bool { return e.Key.Type() != connect.TypeString }) {
			return 0, errors.New("it is a map whose keys are not strings")
		}
		return len(d.Entries()), nil
	}
	return 0, noFieldsError(d.Type())
}

// appendFields appends the wanted fields of a struct or a map. Any other value has none.
func (w *rowMapper) appendFields(out []field, d connect.Datum, wanted func(name string) bool) []field {
	switch d.Type() {
	case connect.TypeStruct:
		values := d.StructFields()
		for i, f := range d.StructSchema().Fields() {
			if !wanted(f.Name) {
				continue
			}
			v := values[i]
			if v.IsNull() && (w.defaults || !f.Schema.IsOptional()) {
				v = connect.Datum{Schema: f.Schema, Value: v}.OrDefault()
			}
			out = append(out, field{name: f.Name, schema: f.Schema, value: v})
		}
	case connect.TypeMap:
		var schema *connect.Schema
		if d.Schema != nil && !w.plain && hasLogicalType(d.Schema.Values()) {
			schema = d.Schema.Values().Optional()
		}
		for _, e := range d.Entries() {
			if wanted(e.Key.Str()) {
				out = append(out, field{name: e.Key.Str(), schema: schema, value: e.Value})
			}
		}
	}
	return out
}

// noFieldsError has the type of a value without fields. It makes its text late, because each tombstone and each plain key causes one.
type noFieldsError connect.Type

func (e noFieldsError) Error() string {
	return fmt.Sprintf("its type is %s, which has no fields", connect.Type(e))
}

var errNoKey = errors.New("the record has no key, and pk.mode is record_key")
