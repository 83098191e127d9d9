package serde

import (
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/schema/protoread"
)

// protobufInput has what the encoding of JSON needs to know about a schema, so that no record has to find it out.
type protobufInput struct {
	files *protoregistry.Files // nil if only the compiler's descriptors can describe the schema
	types *dynamicpb.Types

	required  bool // a record may lack a required field
	floatBits int  // 32 if a record may have a float, or else 64 if it may have a double, or else 0
}

func newProtobufInput(schema *protobuf.Schema, messages *protoread.Schema) *protobufInput {
	in := &protobufInput{files: schema.RuntimeFiles(), types: messages.Types}
	if in.files != nil {
		in.types = dynamicpb.NewTypes(in.files)
	}
	for _, m := range messages.Messages {
		if m.Descriptor.ExtensionRanges().Len() > 0 || m.Descriptor.FullName() == "google.protobuf.Any" { // they may contain anything
			in.required, in.floatBits = true, 32
		}
		for _, f := range m.Fields {
			in.required = in.required || f.Descriptor.Cardinality() == protoreflect.Required
			if f.Kind == protoreflect.FloatKind {
				in.floatBits = 32
			} else if f.Kind == protoreflect.DoubleKind && in.floatBits == 0 {
				in.floatBits = 64
			}
		}
	}
	return in
}

// descriptor returns the faster twin of one of the compiler's descriptors, if it has one.
func (in *protobufInput) descriptor(compiled protoreflect.MessageDescriptor) protoreflect.MessageDescriptor {
	found, _ := in.files.FindDescriptorByName(compiled.FullName()) // a nil registry finds nothing
	if twin, ok := found.(protoreflect.MessageDescriptor); ok {
		return twin
	}
	return compiled
}

// encode appends the message that a JSON text describes.
func (in *protobufInput) encode(dst []byte, of protoreflect.MessageDescriptor, text []byte) ([]byte, error) {
	m := dynamicpb.NewMessage(in.descriptor(of))
	if err := (protojson.UnmarshalOptions{Resolver: in.types, AllowPartial: !in.required}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	// Unmarshal has checked the required fields.
	return proto.MarshalOptions{Deterministic: true, AllowPartial: true}.MarshalAppend(dst, inDeclaredOrder{m})
}

// inDeclaredOrder visits the fields of a message as the schema declares them, which is usually by their numbers. Marshal sorts them, and
// spends most of its time on that if they come in the order of a map.
type inDeclaredOrder struct{ *dynamicpb.Message }

func (m inDeclaredOrder) ProtoReflect() protoreflect.Message { return m }

func (m inDeclaredOrder) Range(visit func(protoreflect.FieldDescriptor, protoreflect.Value) bool) {
	if m.Descriptor().ExtensionRanges().Len() > 0 {
		m.Message.Range(visit)
		return
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); m.Has(f) && !visit(f, m.Get(f)) {
			return
		}
	}
}
