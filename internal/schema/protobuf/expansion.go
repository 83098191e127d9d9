package protobuf

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/registry/format"
)

// names estimates the full names of a schema and its references. Each declaration may repeat the longest, as its scope or its type.
type names struct{ declarations, longest int }

func (n *names) expansion() int64 { return int64(n.declarations) * format.NameExpansion(n.longest) }

func (n *names) declare(length int) {
	n.declarations, n.longest = n.declarations+1, max(n.longest, length)
}

func (n *names) file(text string) {
	if d := descriptor(text); d != nil {
		n.described(d.ProtoReflect(), len(d.GetPackage()))
	} else {
		_ = n.scan(text) // the error is reported if the file is compiled
	}
}

func (n *names) described(m protoreflect.Message, scope int) {
	if name := m.Descriptor().Fields().ByName("name"); name != nil {
		scope += 1 + len(m.Get(name).String())
	}
	n.declare(scope)
	for field, value := range m.Range {
		if field.IsList() && field.Message() != nil {
			for i := range value.List().Len() {
				n.described(value.List().Get(i).Message(), scope)
			}
		}
	}
}

// Expansion returns the bytes that count toward [format.MaxExpansion].
func (s *Schema) Expansion() int64 { return s.expansion }
