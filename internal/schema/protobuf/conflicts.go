package protobuf

import (
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// The phrases of protoc's errors about names that are equal in JSON. Java's library does not check them, and columns such as address1
// and address_1 become such fields.
const (
	jsonFieldConflict = " JSON name of field "
	jsonEnumConflict  = " conflicts with camel-case name of enum value "
)

// The phrases of protoc's errors about the numbers of an enum. Confluent's converter writes each enum as proto3, also one that it has
// read from proto2, and without the option allow_alias.
const (
	nonzeroFirstValue = " have numeric value zero"
	undeclaredAlias   = "; use allow_alias option if intentional"
)

// ambiguousFields returns the fields that share their JSON name with another field of their message.
func ambiguousFields(messages []*descriptorpb.DescriptorProto) (fields []*descriptorpb.FieldDescriptorProto) {
	for _, m := range messages {
		count := make(map[string]int, len(m.Field))
		for _, f := range m.Field {
			count[f.GetJsonName()]++
		}
		for _, f := range m.Field {
			if count[f.GetJsonName()] > 1 {
				fields = append(fields, f)
			}
		}
		fields = append(fields, ambiguousFields(m.NestedType)...)
	}
	return fields
}

// scopeEnumValues prefixes each enum value whose name is taken with the name of its enum, until restore is called. protoc scopes a value
// beside its enum, so two enums of a message cannot both have UNKNOWN. Java's library scopes a value inside its enum.
func scopeEnumValues(file *descriptorpb.FileDescriptorProto, symbols *linker.Symbols) (restore func()) {
	enums := make(map[*descriptorpb.EnumDescriptorProto]protoreflect.FullName) // with their scopes
	count := make(map[protoreflect.FullName]int)                               // the declarations with the name of a value
	for name, element := range elements(file) {
		if enum, isEnum := element.(*descriptorpb.EnumDescriptorProto); isEnum {
			enums[enum] = name.Parent()
			for _, v := range enum.Value {
				count[name.Parent().Append(protoreflect.Name(v.GetName()))] = 0
			}
		}
	}
	for name := range elements(file) {
		if _, isValue := count[name]; isValue {
			count[name]++
		}
	}
	written := make(map[*descriptorpb.EnumValueDescriptorProto]*string)
	for enum, scope := range enums {
		for _, v := range enum.Value {
			if name := scope.Append(protoreflect.Name(v.GetName())); count[name] > 1 || symbols.Lookup(name) != nil {
				written[v] = v.Name
				v.Name = proto.String(enum.GetName() + "." + v.GetName())
			}
		}
	}
	return func() {
		for v, name := range written {
			v.Name = name
		}
	}
}
