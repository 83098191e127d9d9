package avro

import (
	"slices"

	"github.com/millrace-io/millrace/registry/format"
)

// WithLaterFields returns a schema that reads the records of s, and also gives them the fields that later versions have added, at any
// depth. The versions come with the oldest first. The result serves only to read with a [Cursor], and is s itself if nothing is added.
//
// A field with an alias has the value of the field that it renames, which stays too. Any other has the default of the first version that
// declares one, so that a further version cannot change what a record means. A field is left out if that default is null, or if its
// version also drops a field of its type: that may be a renaming without an alias, and the default would then hide the value.
func (s *Schema) WithLaterFields(versions []*Schema) (*Schema, error) {
	roots := make([]*node, len(versions))
	for i, v := range versions {
		if err := v.CheckDefaults(); err != nil {
			return nil, err
		}
		roots[i] = v.root
	}
	x := extender{records: make(map[*node]*node)}
	extended := *s
	extended.root = x.extend(s.root, roots)
	if !x.added {
		return s, nil
	}
	return &extended, nil
}

type extender struct {
	records  map[*node]*node // the extension of each record, which may contain itself
	defaults parser
	added    bool
}

// extend takes a type, and the types that later versions have in its place.
func (x *extender) extend(n *node, later []*node) *node {
	if known := x.records[n]; known != nil {
		return known
	}
	extended := *n
	switch {
	case n.kind == "union":
		extended.branches = make([]*node, len(n.branches))
		for i, branch := range n.branches {
			extended.branches[i] = x.extend(branch, later)
		}
	case n.items != nil:
		var items []*node
		for _, version := range readersOf(n, later) {
			items = append(items, version.items)
		}
		extended.items = x.extend(n.items, items)
	case n.isRecord():
		x.records[n] = &extended
		extended.fields = x.fields(n, readersOf(n, later))
	default:
		return n
	}
	return &extended
}

// readersOf returns those of some types, or of their branches, that can read a record, an array or a map.
func readersOf(n *node, later []*node) (readers []*node) {
	for _, version := range later {
		candidates := append([]*node{version}, version.branches...)
		if i := slices.IndexFunc(candidates, func(c *node) bool { return matches(c, n) }); i >= 0 {
			readers = append(readers, candidates[i])
		}
	}
	return readers
}

func (x *extender) fields(record *node, versions []*node) (all []*field) {
	byName := make(map[string]*field) // a nil stands for a field that is left out
	later := make(map[*field][]*node)
	for _, f := range record.fields {
		byName[f.name] = new(*f)
		all = append(all, byName[f.name])
	}
	previous := record
	for _, version := range versions {
		dropped := droppedTypes(previous, version)
		for _, f := range version.fields {
			_, known := byName[f.name]
			alias := slices.IndexFunc(f.aliases, func(alias string) bool { return byName[alias] != nil })
			switch {
			case known:
			case alias >= 0: // It comes before the renamed field, whose bytes it reads too.
				renamed := byName[f.aliases[alias]]
				byName[f.name] = &field{name: f.name, schema: renamed.schema, added: true, encoded: renamed.encoded}
				all, x.added = slices.Insert(all, slices.Index(all, renamed), byName[f.name]), true
			case f.value == nil:
			case f.value.Kind == format.Null || dropped[labelWithoutNull(f.schema)] || !x.defaults.fits(f.schema, f.value):
				byName[f.name] = nil
			default:
				byName[f.name] = &field{name: f.name, schema: f.schema, added: true, encoded: x.defaults.appendDefault(nil, f.schema, f.value)}
				all, x.added = append(all, byName[f.name]), true
			}
			if ours := byName[f.name]; ours != nil {
				later[ours] = append(later[ours], f.schema)
			}
		}
		previous = version
	}
	for _, f := range all {
		f.schema = x.extend(f.schema, later[f])
	}
	return all
}

// droppedTypes returns the labels of the types of those fields that a record's next version has neither by their name nor as an alias.
func droppedTypes(record, next *node) map[string]bool {
	kept, dropped := make(map[string]bool), make(map[string]bool)
	for _, f := range next.fields {
		kept[f.name] = true
		for _, alias := range f.aliases {
			kept[alias] = true
		}
	}
	for _, f := range record.fields {
		if !kept[f.name] {
			dropped[labelWithoutNull(f.schema)] = true
		}
	}
	return dropped
}

func labelWithoutNull(n *node) string {
	if i := slices.IndexFunc(n.branches, func(branch *node) bool { return branch.kind != "null" }); i >= 0 && !hasChoice(n) {
		n = n.branches[i]
	}
	return n.label()
}

// Field is a field of a record.
type Field struct {
	Name string
	Type Type
	// Added marks a field of [Schema.WithLaterFields]. It takes no bytes in the record, so it is never skipped, and it is read between
	// [Cursor.Detour] and [Cursor.Return].
	Added bool

	encoded []byte
}

// FieldList returns the fields of a record, for a caller that reads them.
func (t Type) FieldList() []Field {
	all := make([]Field, len(t.n.fields))
	for i, f := range t.n.fields {
		all[i] = Field{f.name, Type{f.schema}, f.added, f.encoded}
	}
	return all
}

// Detour moves the cursor to the value of a field, if that is a default. It returns the position for Return.
func (c *Cursor) Detour(f *Field) (position []byte) {
	position = c.rest
	if f.encoded != nil {
		c.rest = f.encoded
	}
	return position
}

// Return moves the cursor back to where Detour has found it, unless the reading has failed.
func (c *Cursor) Return(position []byte) {
	if c.err == nil {
		c.rest = position
	}
}
