package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// parseSource parses a source. Confluent's Java serializer writes a map as a repeated field and a message with the option map_entry. The
// linker accepts that option only in a descriptor, so such a source loses its syntax tree.
func parseSource(name, source string) (parser.Result, layout, error) {
	const explicitEntry = "map_entry option"
	lenient := tolerate(explicitEntry, nonzeroFirstValue, undeclaredAlias)
	tree, err := parser.Parse(name, strings.NewReader(source), lenient.Handler)
	if err != nil {
		return nil, 0, err
	}
	parsed, err := parser.ResultFromAST(tree, true, lenient.Handler)
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) { // which stands for the tolerated errors
		return nil, 0, err
	}
	if !lenient.met[explicitEntry] {
		return parsed, declaredOrder, nil
	}
	file := parsed.FileDescriptorProto()
	return parser.ResultWithoutAST(file), explicitEntries, markMapEntries(file.MessageType)
}

// markMapEntries interprets the option map_entry, which the compiler must know before it resolves the types of fields.
func markMapEntries(messages []*descriptorpb.DescriptorProto) error {
	for _, m := range messages {
		options := m.GetOptions().GetUninterpretedOption()
		at := slices.IndexFunc(options, func(o *descriptorpb.UninterpretedOption) bool {
			return o.Name[0].GetNamePart() == "map_entry" && !o.Name[0].GetIsExtension()
		})
		if at >= 0 {
			m.Options.MapEntry = proto.Bool(options[at].GetIdentifierValue() == "true")
			m.Options.UninterpretedOption = slices.Delete(options, at, at+1)
		}
		if m.GetOptions().GetMapEntry() && !hasKeyAndValue(m) {
			return fmt.Errorf("the map entry %s must have only the fields key = 1 and value = 2, with an integer, bool or string key", m.GetName())
		}
		if err := markMapEntries(m.NestedType); err != nil {
			return err
		}
	}
	return nil
}

func hasKeyAndValue(m *descriptorpb.DescriptorProto) bool {
	if len(m.Field) != 2 {
		return false
	}
	for i, name := range []string{"key", "value"} {
		f := m.Field[i]
		if f.GetName() != name || int(f.GetNumber()) != i+1 || f.GetLabel() != descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL {
			return false
		}
	}
	key := m.Field[0]
	return key.TypeName == nil && !slices.Contains([]string{"double", "float", "bytes"}, typeOf(key))
}
