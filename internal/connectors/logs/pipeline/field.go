package pipeline

import (
	"slices"
	"strconv"
	"strings"
)

const (
	timestampName = "@timestamp"
	metadataName  = "@metadata"
	tagsName      = "tags"

	maxPath = 100  // names in a reference
	maxGap  = 1000 // nulls that an index beyond the end adds to an array
)

// field is a reference such as a or [a][0][b].
type field struct {
	path  []string // the names before the last
	name  string   // the last name, or the whole text of an invalid reference
	scope scope
}

// scope says which part of an event a field refers to. Some parts accept only certain values.
type scope uint8

const (
	inData       scope = iota
	inMetadata         // path does not have @metadata
	allMetadata        // [@metadata] itself
	theTimestamp       // takes only a time
	inTags             // takes only texts
	invalid
)

// newField reads a reference. Its path is appended to buf.
func newField(reference string, buf []string) (field, []string) {
	start := len(buf)
	buf, ok := appendNames(buf, reference)
	names := buf[start:]
	if !ok || len(names) > maxPath {
		return field{name: reference, scope: invalid}, buf[:start]
	}
	f := field{path: names[:len(names)-1], name: names[len(names)-1]}
	switch alone := len(names) == 1; {
	case names[0] == metadataName && alone:
		f.scope = allMetadata
	case names[0] == metadataName:
		f.scope, f.path = inMetadata, f.path[1:]
	case names[0] == timestampName && alone:
		f.scope = theTimestamp
	case names[0] == tagsName:
		f.scope = inTags
	}
	return f, buf
}

// appendNames takes a name without brackets, or names in brackets. More brackets may enclose these: [[a][b]][c].
func appendNames(names []string, reference string) ([]string, bool) {
	if strings.IndexByte(reference, '[') < 0 {
		return append(names, reference), strings.IndexByte(reference, ']') < 0
	}
	depth, start := 0, 0
	for i := range len(reference) {
		afterClose := i > 0 && reference[i-1] == ']'
		switch c := reference[i]; {
		case c == '[' && start == i:
			depth, start = depth+1, i+1
		case c == ']' && depth > 0 && (start < i || afterClose):
			if start < i {
				names = append(names, reference[start:i])
			}
			depth, start = depth-1, i+1
		case c == '[', c == ']', afterClose:
			return names, false
		}
	}
	return names, depth == 0
}

func fieldOf(reference string) *field {
	f, _ := newField(reference, nil)
	return &f
}

// below joins a target and a reference. The target may be empty.
func below(target, reference string) string {
	if target == "" {
		return "[" + reference + "]"
	}
	return "[" + target + "][" + reference + "]"
}

func (f *field) String() string {
	if f.scope == invalid {
		return f.name
	}
	names := append(slices.Clone(f.path), f.name)
	if f.scope == inMetadata {
		names = slices.Insert(names, 0, metadataName)
	}
	return "[" + strings.Join(names, "][") + "]"
}

// field reads a reference that came from the event.
func (e *event) field(reference string) (f field) {
	f, e.names = newField(reference, e.names)
	return f
}

func (e *event) root(f *field) value {
	switch f.scope {
	case inMetadata:
		return value{kind: kindObject, node: e.metadata}
	case invalid:
		e.raise("%.100q is no valid name of a field", f.name)
		return value{}
	}
	return value{kind: kindObject, node: e.data}
}

// locate returns the position of a member, or -1. The name of an item of an array is its index; -1 is the last.
func (v *value) locate(name string) int {
	if v.kind == kindObject {
		return v.node.find(name)
	}
	if i, ok := v.index(name); ok && i >= 0 && i < len(v.node.members) {
		return i
	}
	return -1
}

func (v *value) index(name string) (i int, ok bool) {
	if v.kind != kindArray || name == "" || name[0] > '9' {
		return 0, false
	}
	i, err := strconv.Atoi(name)
	if i < 0 {
		i += len(v.node.members)
	}
	return i, err == nil
}

// find returns the node that has a field and the field's position in it, or -1.
func (e *event) find(f *field) (*node, int) {
	root := e.root(f)
	parent := &root
	for _, name := range f.path {
		i := parent.locate(name)
		if i < 0 {
			return nil, -1
		}
		parent = &parent.node.members[i].value
	}
	return parent.node, parent.locate(f.name)
}

func (e *event) get(f *field) value {
	if f.scope == allMetadata {
		return value{kind: kindObject, node: e.metadata}
	}
	if n, i := e.find(f); i >= 0 {
		return n.members[i].value
	}
	return value{}
}

func (e *event) has(f *field) bool { return e.get(f).kind != kindMissing }

// remove returns the value that the field had.
func (e *event) remove(f *field) value {
	v := e.get(f)
	switch n, i := e.find(f); {
	case e.fault != nil:
	case f.scope == allMetadata:
		e.metadata = e.node()
	case i >= 0:
		n.removeAt(i)
	}
	return v
}

// set makes the objects on the path that are missing. The event owns v from then on.
func (e *event) set(f *field, v value) {
	switch {
	case e.fault != nil || f.isReserved() && !e.accepts(f, v):
	case f.scope == allMetadata:
		e.metadata = v.node
	default:
		if _, slot := e.slotOf(f); slot != nil {
			slot.assign(v)
		}
	}
}

func (f *field) isReserved() bool { return f.scope > inMetadata }

func (e *event) accepts(f *field, v value) bool {
	switch {
	case f.scope == theTimestamp && v.kind != kindTime:
		e.raise("%s takes only a time, such as the date filter makes, not %s", timestampName, v.kind)
	case f.scope == allMetadata && v.kind != kindObject:
		e.raise("%s takes only an object, not %s", metadataName, v.kind)
	case f.scope == inTags && (len(f.path) > 0 || !areTags(v)):
		e.raise("%s takes only a text or an array of texts", tagsName)
	case f.scope == invalid:
		e.root(f)
	}
	return e.fault == nil
}

func areTags(v value) bool {
	if v.kind == kindArray {
		return !slices.ContainsFunc(v.node.members, func(m member) bool { return m.kind != kindText })
	}
	return v.kind == kindText || v.isNil()
}

// slotOf returns where the value of a field is stored, and the object that has it, or nil for an array. A field that is new has a missing
// value, which the caller must replace. The slot is nil after a fault, and for a name that is no index of an array, which Logstash ignores.
func (e *event) slotOf(f *field) (object *node, slot *value) {
	if object = e.data; f.scope == inMetadata {
		object = e.metadata
	}
	for depth := 0; ; depth++ {
		name := f.name
		if depth < len(f.path) {
			name = f.path[depth]
		}
		if object != nil {
			slot = object.slot(name)
		} else {
			slot = e.itemSlot(f, slot, name)
		}
		if depth == len(f.path) || slot == nil {
			return object, slot
		}
		switch slot.kind {
		case kindMissing:
			slot.kind, slot.node = kindObject, e.node()
			fallthrough
		case kindObject:
			object = slot.node
		case kindArray:
			object = nil
		default:
			e.raise("%s cannot be set, because [%s] is %s", f.String(), name, slot.kind)
			return nil, nil
		}
	}
}

func (e *event) itemSlot(f *field, array *value, name string) *value {
	i, ok := array.index(name)
	switch n := array.node; {
	case !ok:
		return nil
	case i < 0 || i > len(n.members)+maxGap:
		e.raise("%s cannot be set, because the array has %d items", f.String(), len(n.members))
		return nil
	case i >= len(n.members):
		for len(n.members) < i {
			n.add(null)
		}
		n.add(value{})
	}
	return &array.node.members[i].value
}

// setAll sets a field for each member of an object. The names are references.
func (e *event) setAll(object value) {
	for _, m := range object.node.members {
		f := e.field(m.name)
		e.set(&f, m.value)
	}
}

// settings are values for fields, none of them an array or an object. Neighbours in one object share the search for it.
type settings []setting

type setting struct {
	field   *field
	value   value
	sibling bool // of the setting before
}

func (s settings) with(f *field, v value) settings {
	sibling := len(s) > 0 && s[len(s)-1].field.scope == f.scope && slices.Equal(s[len(s)-1].field.path, f.path)
	return append(s, setting{f, v, sibling})
}

func (s settings) apply(e *event) {
	var object *node
	for i := 0; i < len(s) && e.fault == nil; i++ {
		var slot *value
		switch f := s[i].field; {
		case f.isReserved():
			e.set(f, s[i].value)
		case s[i].sibling && object != nil:
			slot = object.slot(f.name)
		default:
			object, slot = e.slotOf(f)
		}
		if slot != nil {
			*slot = s[i].value
		}
	}
}
