package transform

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// A user who hides a column of a change event that is not unwrapped means the column in its rows, before and after. Kafka's transforms
// look only at the top of a value, and so hide nothing there.

// envelopeFields are the fields of a change event. A setting that names one means that field, even if a column has its name too.
var envelopeFields = []string{"before", "after", "source", "transaction", "op", "ts_ms", "ts_us", "ts_ns"}

// ColumnsAmong returns those of some names that hide a column in a change event.
func ColumnsAmong(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(envelopeFields, name) })
}

// rowHider hides columns in the rows of change events.
type rowHider struct {
	names []string
	// mask returns what replaces a value that is not null. s is nil without a schema. If mask is nil, the columns are removed.
	mask    func(r *connect.Record, name string, s *connect.Schema, v connect.Value) (connect.Value, error)
	schemas memo[*connect.Schema]
}

// before returns a change that hides the columns of a change event, and then calls next.
func (h *rowHider) before(next change) change {
	h.names = ColumnsAmong(h.names)
	if len(h.names) == 0 {
		return next
	}
	return func(r *connect.Record, d *connect.Datum) error {
		if d == &r.Value {
			if names := h.columnsIn(d.Value); names != nil {
				if err := h.hide(r, names); err != nil {
					return err
				}
			}
		}
		return next(r, d)
	}
}

// columnsIn returns the hidden columns of a change event, and nil for any other value. Earlier transforms may have removed one of the
// fields by which it recognizes an event.
func (h *rowHider) columnsIn(event connect.Value) (names []string) {
	found := 0
	for _, name := range [...]string{"after", "before", "op", "source"} {
		if _, has := event.Field(name); has {
			found++
		}
	}
	if found < 2 {
		return nil
	}
	for _, name := range h.names {
		if top, has := event.Field(name); (!has || top.IsNull()) && rowsHave(event, name) {
			names = append(names, name)
		}
	}
	return names
}

// rowsHave goes by the schema if there is one, so that an event without rows gets the same schema as the others.
func rowsHave(event connect.Value, column string) bool {
	return slices.ContainsFunc(envelopeFields[:2], func(name string) bool {
		if event.Type() == connect.TypeStruct {
			s := event.StructSchema()
			at := s.FieldIndex(name)
			return at >= 0 && s.Fields()[at].Schema.Type() == connect.TypeStruct && s.Fields()[at].Schema.FieldIndex(column) >= 0
		}
		row, _ := event.Field(name)
		_, has := row.Field(column)
		return has
	})
}

func (h *rowHider) hide(r *connect.Record, names []string) (err error) {
	d := &r.Value
	if d.Schema == nil {
		entries := slices.Clone(d.Entries())
		for i, e := range entries {
			if slices.Contains(envelopeFields[:2], e.Key.Str()) && e.Value.Type() == connect.TypeMap {
				if entries[i].Value, err = h.hideInMap(r, e.Value, names); err != nil {
					return err
				}
			}
		}
		d.Value = connect.UniqueMapValue(entries...)
	} else {
		s, err := h.schemas.get(d.Schema, func() (*connect.Schema, error) { return h.schemaOf(d.Schema) })
		if err != nil {
			return err
		}
		values := slices.Clone(d.StructFields())
		for i, f := range s.Fields() {
			if isEventRow(f) && !values[i].IsNull() {
				if values[i], err = h.hideInStruct(r, f.Schema, values[i]); err != nil {
					return err
				}
			}
		}
		*d = connect.Struct(s, values...)
	}
	if hasMarks(r) {
		replaceMarks(r, func(name string) []string {
			if slices.Contains(names, name) {
				return nil
			}
			return []string{name}
		})
	}
	return nil
}

func isEventRow(f connect.Field) bool {
	return slices.Contains(envelopeFields[:2], f.Name) && f.Schema.Type() == connect.TypeStruct
}

// schemaOf returns the schema of an event with hidden columns. Both rows keep sharing theirs, because Avro defines a name only once.
func (h *rowHider) schemaOf(event *connect.Schema) (_ *connect.Schema, err error) {
	fields, rows := slices.Clone(event.Fields()), map[*connect.Schema]*connect.Schema{}
	for i, f := range fields {
		if !isEventRow(f) {
			continue
		}
		if rows[f.Schema] == nil && h.mask != nil {
			rows[f.Schema] = withPlainStrings(f.Schema, h.names)
		} else if rows[f.Schema] == nil {
			kept := slices.DeleteFunc(slices.Clone(f.Schema.Fields()), func(c connect.Field) bool { return slices.Contains(h.names, c.Name) })
			if rows[f.Schema], err = withFields(f.Schema, kept); err != nil {
				return nil, err
			}
		}
		fields[i].Schema = rows[f.Schema]
	}
	if slices.Equal(fields, event.Fields()) {
		return event, nil
	}
	return withFields(event, fields)
}

func (h *rowHider) hideInStruct(r *connect.Record, s *connect.Schema, row connect.Value) (_ connect.Value, err error) {
	values := make([]connect.Value, len(s.Fields()))
	for i, f := range s.Fields() {
		values[i], _ = row.Field(f.Name)
		if !values[i].IsNull() && slices.Contains(h.names, f.Name) {
			if values[i], err = h.mask(r, f.Name, f.Schema, values[i]); err != nil {
				return row, err
			}
		}
	}
	return connect.StructValue(s, values...), nil
}

func (h *rowHider) hideInMap(r *connect.Record, row connect.Value, names []string) (_ connect.Value, err error) {
	var entries []connect.Entry
	for _, e := range row.Entries() {
		switch hidden := slices.Contains(names, e.Key.Str()); {
		case hidden && h.mask == nil:
			continue
		case hidden && !e.Value.IsNull():
			if e.Value, err = h.mask(r, e.Key.Str(), nil, e.Value); err != nil {
				return row, err
			}
		}
		entries = append(entries, e)
	}
	return connect.UniqueMapValue(entries...), nil
}

// blank returns a value of a schema that tells nothing. It is for the types that MaskField refuses at the top of a value, at which a
// source of change events must not stop.
func blank(s *connect.Schema) connect.Value {
	switch {
	case s == nil || s.IsOptional():
		return connect.Value{}
	case s.Type() == connect.TypeStruct:
		values := make([]connect.Value, len(s.Fields()))
		for i, f := range s.Fields() {
			values[i] = blank(f.Schema)
		}
		return connect.StructValue(s, values...)
	case s.Type() == connect.TypeBytes:
		return connect.BytesValue([]byte{0})
	}
	return emptyOf(s.Type())
}
