package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// AmbiguousIndex reports whether a producer may use the message index of m for one of its siblings. That can happen if a map precedes m, or
// a message that encloses m, and a sibling follows: a producer that has the map elsewhere, or does not count it, gives the sibling this
// index.
func (s *Schema) AmbiguousIndex(m protoreflect.MessageDescriptor) bool {
	parent, nested := m.Parent().(protoreflect.MessageDescriptor)
	if !nested || m.IsMapEntry() || s.layout == explicitEntries {
		return false
	}
	var mapBefore, siblingAfter bool
	for i := range parent.Messages().Len() {
		isMap := parent.Messages().Get(i).IsMapEntry()
		mapBefore = mapBefore || (i < m.Index() && isMap)
		siblingAfter = siblingAfter || (i > m.Index() && !isMap)
	}
	return (mapBefore && siblingAfter) || s.AmbiguousIndex(parent)
}

// FirstAmbiguous returns the name of the first message that has an ambiguous index, or "".
func (s *Schema) FirstAmbiguous() string { return s.firstAmbiguous(s.file.Messages()) }

func (s *Schema) firstAmbiguous(all protoreflect.MessageDescriptors) string {
	for i := range all.Len() {
		m := all.Get(i)
		if s.AmbiguousIndex(m) {
			return string(m.FullName())
		}
		if name := s.firstAmbiguous(m.Messages()); name != "" {
			return name
		}
	}
	return ""
}

// MessageIndex returns the indexes that lead from the file to a message, as records have them behind the id of their schema.
// The name may lack the package. The empty name stands for the first message.
func (s *Schema) MessageIndex(name string) ([]int, error) {
	var names []string
	var find func(all protoreflect.MessageDescriptors, above []int) []int
	find = func(all protoreflect.MessageDescriptors, above []int) []int {
		for i := range all.Len() {
			m, index := all.Get(i), append(slices.Clone(above), i)
			if m.IsMapEntry() {
				continue
			}
			full := string(m.FullName())
			if name == "" || name == full || string(s.file.Package())+"."+name == full {
				return index
			}
			names = append(names, full)
			if found := find(m.Messages(), index); found != nil {
				return found
			}
		}
		return nil
	}
	if index := find(s.file.Messages(), nil); index != nil {
		return index, nil
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("the schema has no message")
	}
	return nil, fmt.Errorf("the schema has no message %s; it has %.500s", name, strings.Join(names, ", "))
}
