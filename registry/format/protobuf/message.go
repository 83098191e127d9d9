package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// MessageIndex returns the places that lead from the file to a message, as records have them behind the id of their schema.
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
