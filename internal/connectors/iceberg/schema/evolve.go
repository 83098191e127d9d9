package schema

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrName is the class of the error for a field whose name no column can have.
var ErrName = errors.New("a column cannot have the name of a field")

// New returns the first schema of a table. It gives the fields their ids.
func New(fields []Field) (*Schema, error) {
	if err := checkNew(Type{Kind: Struct, Fields: fields}); err != nil {
		return nil, err
	}
	fields = new(evolution).numbered(fields)
	if err := checkPaths(fields, "", map[string]bool{}); err != nil {
		return nil, err
	}
	return &Schema{Fields: fields}, nil
}

// Union returns the schema that can also hold rows with the fields of want, or s itself if it can already. Fields are matched by name, and
// new ones get the ids after lastID. The caller sets the id of a new schema.
//
// Union adds columns as optional ones, widens types as Iceberg allows, and makes a required column optional if want can leave it out.
// It leaves every other difference to the writer, which converts the value or refuses it.
func (s *Schema) Union(want []Field, lastID int, foldCase bool) (next *Schema, newLastID int, err error) {
	e := evolution{lastID: lastID, foldCase: foldCase, identifiers: s.IdentifierFieldIDs}
	fields, err := e.unionOfStructs(s.Fields, want)
	if err == nil && e.changed {
		err = checkPaths(fields, "", map[string]bool{})
	}
	if err != nil || !e.changed {
		return s, lastID, err
	}
	return &Schema{Fields: fields, IdentifierFieldIDs: s.IdentifierFieldIDs, other: s.other}, e.lastID, nil
}

// evolution is the state of one change of a schema.
type evolution struct {
	lastID      int
	foldCase    bool
	identifiers []int
	changed     bool
}

// numbered returns a copy of fields with new ids. Siblings come before their children, which is the order in which Iceberg's library
// numbers the schema of a new table.
func (e *evolution) numbered(fields []Field) []Field {
	fields = slices.Clone(fields)
	for i := range fields {
		e.lastID++
		fields[i].ID = e.lastID
	}
	for i := range fields {
		t := &fields[i].Type
		t.Fields = e.numbered(t.Fields)
		switch t.Kind {
		case List:
			t.Fields[0].Name = "element"
		case Map:
			t.Fields[0].Name, t.Fields[0].Required, t.Fields[1].Name = "key", true, "value"
		}
	}
	return fields
}

func (e *evolution) unionOfStructs(have, want []Field) ([]Field, error) {
	fields, matched := slices.Clone(have), make([]bool, len(have))
	for _, w := range want {
		i := slices.IndexFunc(fields, func(f Field) bool { return f.Name == w.Name })
		if i < 0 && e.foldCase {
			i = slices.IndexFunc(fields, func(f Field) bool { return strings.EqualFold(f.Name, w.Name) })
		}
		if i >= 0 {
			matched[i] = true
			if err := e.widen(&fields[i], w); err != nil {
				return nil, fmt.Errorf("%s: %w", w.Name, err)
			}
			continue
		}
		if err := checkNew(Type{Kind: Struct, Fields: []Field{w}}); err != nil {
			return nil, err
		}
		w.Required = false // the rows that exist have no value
		fields, matched = append(fields, e.numbered([]Field{w})...), append(matched, true)
		e.changed = true
	}
	for i := range have {
		if !matched[i] && fields[i].WriteDefault == nil {
			e.makeOptional(&fields[i])
		}
	}
	return fields, nil
}

// makeOptional leaves the fields that identify a row, and the structs around them, because Iceberg requires them.
func (e *evolution) makeOptional(f *Field) {
	identifies := slices.ContainsFunc(e.identifiers, func(id int) bool {
		_, found := byID([]Field{*f}, id)
		return found
	})
	if f.Required && !identifies {
		f.Required = false
		e.changed = true
	}
}

func (e *evolution) widen(f *Field, want Field) (err error) {
	if !want.Required {
		e.makeOptional(f)
	}
	t, w := &f.Type, want.Type
	switch {
	case t.Kind == Int && w.Kind == Long, t.Kind == Float && w.Kind == Double,
		t.Kind == Decimal && w.Kind == Decimal && t.Scale == w.Scale && t.Precision < w.Precision && w.Precision <= MaxPrecision:
		*t = w
		e.changed = true
	case t.Kind == Struct && w.Kind == Struct:
		t.Fields, err = e.unionOfStructs(t.Fields, w.Fields)
	case t.IsNested() && t.Kind == w.Kind && len(t.Fields) == len(w.Fields):
		last := len(t.Fields) - 1 // the key of a map cannot change
		t.Fields = slices.Clone(t.Fields)
		err = e.widen(&t.Fields[last], w.Fields[last])
	}
	return err
}

// checkNew returns an error for a type that a table or a Parquet file cannot have.
func checkNew(t Type) error {
	switch {
	case t.Kind == Struct && len(t.Fields) == 0:
		return errors.New("a table or a struct needs at least one field")
	case t.Kind == List && len(t.Fields) != 1, t.Kind == Map && len(t.Fields) != 2:
		return fmt.Errorf("a %s with %d parts", t.Kind, len(t.Fields))
	case !t.IsNested():
		_, err := ParseType(t.String())
		return err
	}
	names := map[string]bool{}
	for _, f := range t.Fields {
		if t.Kind == Struct && (f.Name == "" || names[f.Name]) {
			return fmt.Errorf("%w: %.200q is empty or repeated", ErrName, f.Name)
		}
		names[f.Name] = true
		if err := checkNew(f.Type); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return nil
}

// checkPaths refuses a field a.b beside a struct a with a field b. Iceberg's libraries find columns by such paths, and cannot open a table
// that has ever had a schema with two equal ones.
func checkPaths(fields []Field, prefix string, seen map[string]bool) error {
	for _, f := range fields {
		path := prefix + f.Name
		if seen[path] {
			return fmt.Errorf("%w: %.200q is both a name with a dot and the path of a nested field; rename one with the transform ReplaceField",
				ErrName, path)
		}
		seen[path] = true
		if err := checkPaths(f.Type.Fields, path+".", seen); err != nil {
			return err
		}
	}
	return nil
}

// checkTypes returns an error if a field that was read has no type.
func checkTypes(fields []Field) error {
	for _, f := range fields {
		if f.Type.Kind == "" {
			return fmt.Errorf("the field %q has no type", f.Name)
		}
		if err := checkTypes(f.Type.Fields); err != nil {
			return err
		}
	}
	return nil
}
