package protobuf

import (
	"errors"
	"iter"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

var errStopped = errors.New("the loop has ended")

// elements lists a file and all its declarations, with their full names. The parent of a name is the scope in which the types and
// options of the element are resolved, so the file has an empty name within its package.
func elements(file *descriptorpb.FileDescriptorProto) iter.Seq2[protoreflect.FullName, proto.Message] {
	return func(yield func(protoreflect.FullName, proto.Message) bool) {
		if !yield(protoreflect.FullName(file.GetPackage()).Append(""), file) {
			return
		}
		_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, element proto.Message) error {
			if !yield(name, element) {
				return errStopped
			}
			return nil
		})
	}
}

// typeNames returns the names of the types that an element refers to, for the caller to change. Some may be nil.
func typeNames(element proto.Message) []*string {
	switch e := element.(type) {
	case *descriptorpb.FieldDescriptorProto:
		return []*string{e.TypeName, e.Extendee}
	case *descriptorpb.MethodDescriptorProto:
		return []*string{e.InputType, e.OutputType}
	}
	return nil
}

// optionsMessage is any of FileOptions, MessageOptions, FieldOptions and so on.
type optionsMessage interface {
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}

// optionsOf returns the options of an element, which must not be changed.
func optionsOf(element proto.Message) protoreflect.Message {
	m := element.ProtoReflect()
	return m.Get(m.Descriptor().Fields().ByName("options")).Message()
}

// uninterpreted returns the options of an element that are still as the parser has read them.
func uninterpreted(element proto.Message) []*descriptorpb.UninterpretedOption {
	return optionsOf(element).Interface().(optionsMessage).GetUninterpretedOption()
}

func setUninterpreted(element proto.Message, all []*descriptorpb.UninterpretedOption) {
	m := element.ProtoReflect()
	options := m.Mutable(m.Descriptor().Fields().ByName("options")).Message()
	field := options.Descriptor().Fields().ByName("uninterpreted_option")
	options.Clear(field)
	for _, option := range all {
		options.Mutable(field).List().Append(protoreflect.ValueOfMessage(option.ProtoReflect()))
	}
}
