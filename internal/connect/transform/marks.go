package transform

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// A mark is an entry of envelope.LostHeader or envelope.UnchangedHeader. It names a field of the value, at any depth, or a column that the row
// lacks. A transform that renames or drops a field does the same to its mark, so a sink can go by the headers of the transformed record. If a
// substitute goes where its name cannot follow, as into a header, its mark gets envelope.MovedPrefix, and no later transform removes it.

var markHeaders = [...]string{envelope.LostHeader, envelope.UnchangedHeader}

func hasMarks(r *connect.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h connect.Header) bool { return slices.Contains(markHeaders[:], h.Key) })
}

func moved(name string) string {
	return envelope.MovedPrefix + strings.TrimPrefix(name, envelope.MovedPrefix)
}

// Apply applies a transform, and keeps the marks of the substitutes that it may have moved without saying where.
func Apply(t connect.Transform, r *connect.Record) (keep bool, err error) {
	if !hasMarks(r) {
		return t.Apply(r)
	}
	before := *r
	before.Headers = slices.Clone(r.Headers)
	if keep, err = t.Apply(r); !keep || err != nil {
		return keep, err
	}
	isTombstone := r.Value.IsNull() && len(r.Parts) == 0
	for _, key := range markHeaders {
		names := envelope.FieldsIn(r.Headers, key)
		for _, name := range envelope.FieldsIn(before.Headers, key) {
			at := slices.Index(names, name)
			switch {
			case !maintainsMarks(t) && !isTombstone: // it may have copied the field, or computed another from it
				names = append(names, name, moved(name))
			case envelope.HasField(before.Key.Value, name) && (at < 0 || !envelope.HasField(r.Key.Value, name)):
				names = append(names, moved(name))
			case at >= 0 && !isTombstone && envelope.HasField(before.Value.Value, name) && !envelope.HasField(r.Value.Value, name):
				names[at] = moved(name)
			}
		}
		setMarks(r, key, names)
	}
	return true, nil
}

// maintainsMarks is false for Pipeline and for the transforms of a custom worker.
func maintainsMarks(t connect.Transform) bool {
	switch t.(type) {
	case *side, whole, *unwrap, *outbox, *logicalRouter, *readToInsert, *sqlTransform:
		return true
	}
	return false
}

// setMarks leaves the headers alone if they already have these names.
func setMarks(r *connect.Record, key string, names []string) {
	var distinct []string
	for _, name := range names {
		if !slices.Contains(distinct, name) {
			distinct = append(distinct, name)
		}
	}
	if !slices.Equal(distinct, envelope.FieldsIn(r.Headers, key)) {
		r.Headers = withFieldsHeader(r.Headers, key, distinct)
	}
}

// replaceMarks replaces each mark that has not been moved by its successors.
func replaceMarks(r *connect.Record, successors func(name string) []string) {
	for _, key := range markHeaders {
		var names []string
		for _, name := range envelope.FieldsIn(r.Headers, key) {
			if strings.HasPrefix(name, envelope.MovedPrefix) {
				names = append(names, name)
			} else {
				names = append(names, successors(name)...)
			}
		}
		setMarks(r, key, names)
	}
}

// markCopied is for a transform that copies some fields to a place that no mark can name.
func markCopied(r *connect.Record, fields ...string) {
	replaceMarks(r, func(name string) []string {
		if isAmong(name, fields) {
			return []string{name, moved(name)}
		}
		return []string{name}
	})
}

// isAmong also finds the mark of a field whose name has a comma, which its header has split.
func isAmong(name string, fields []string) bool {
	return slices.ContainsFunc(fields, func(f string) bool { return slices.Contains(strings.Split(f, ","), name) })
}

// marking adds to the change of a value what it means for each mark. successors gets the value before and after the change.
func marking(apply change, successors func(name string, before, after connect.Datum) []string) change {
	return func(r *connect.Record, d *connect.Datum) error {
		before := *d
		err := apply(r, d)
		if err == nil && d == &r.Value && !before.IsNull() && hasMarks(r) {
			replaceMarks(r, func(name string) []string { return successors(name, before, r.Value) })
		}
		return err
	}
}

// afterRenaming returns the successors of a mark for a transform that renames, drops or overwrites top-level fields.
func afterRenaming(rename func(old string) (string, bool)) func(string, connect.Datum, connect.Datum) []string {
	return func(name string, before, after connect.Datum) (names []string) {
		_, atTop := before.Field(name)
		row, _ := before.Field("after")
		lacking := !envelope.HasField(before.Value, name)
		if envelope.HasNestedField(after.Value, name) || lacking && hasFields(row) {
			names = append(names, name)
		}
		if to, stays := rename(name); stays && (atTop || lacking && !hasFields(row)) {
			names = append(names, to)
		}
		return names
	}
}

func hasFields(v connect.Value) bool {
	return v.Type() == connect.TypeStruct || v.Type() == connect.TypeMap
}

// afterExtracting returns the successors of a mark for ExtractField.
func afterExtracting(path []string) func(string, connect.Datum, connect.Datum) []string {
	return func(name string, before, after connect.Datum) []string {
		switch {
		case isAmong(name, path):
			return []string{moved(name)}
		case envelope.HasField(after.Value, name), hasFields(after.Value) && !envelope.HasField(before.Value, name):
			return []string{name}
		}
		return nil
	}
}

// afterHoisting returns the successors of a mark for HoistField. A value without fields may be a whole row, as JSON that nothing has parsed.
func afterHoisting(name string, before, _ connect.Datum) []string {
	if envelope.HasField(before.Value, name) {
		return []string{name}
	}
	return []string{moved(name)}
}

// afterFlattening returns the successors of a mark for Flatten.
func afterFlattening(delimiter string) func(string, connect.Datum, connect.Datum) []string {
	return func(name string, before, _ connect.Datum) []string {
		prefix := ""
		if envelope.Operation(before.Value) != "" { // a column may have the name of a field of the event
			prefix, before = "after"+delimiter, child(before, "after")
		}
		if names := flatNames(prefix, delimiter, before, name); names != nil {
			return names
		}
		return []string{prefix + name}
	}
}

// flatNames returns the fields that Flatten makes of the outermost fields with a name. An event without a schema has its row in after.
func flatNames(prefix, delimiter string, d connect.Datum, name string) (names []string) {
	_, atTop := d.Field(name)
	if atTop {
		names = leaves(prefix+name, delimiter, child(d, name))
	}
	for _, inner := range namesIn(d) {
		if !atTop || inner == "after" {
			names = append(names, flatNames(prefix+inner+delimiter, delimiter, child(d, inner), name)...)
		}
	}
	return names
}

// leaves returns the fields that Flatten makes of one field.
func leaves(name, delimiter string, d connect.Datum) (names []string) {
	for _, inner := range namesIn(d) {
		names = append(names, leaves(name+delimiter+inner, delimiter, child(d, inner))...)
	}
	if names == nil {
		return []string{name}
	}
	return names
}

// namesIn returns the fields of a map, or of a struct, which may be null.
func namesIn(d connect.Datum) (names []string) {
	if d.Schema != nil {
		for _, f := range d.Schema.Fields() {
			names = append(names, f.Name)
		}
	}
	for _, e := range d.Entries() {
		names = append(names, e.Key.Str())
	}
	return names
}

// child is member for a value that may lack a schema.
func child(d connect.Datum, name string) connect.Datum {
	m := member(d, name)
	m.Value, _ = d.Field(name)
	return m
}
