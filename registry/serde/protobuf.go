package serde

import (
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/schema/protobufjson"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// protobufCodec encodes and decodes the messages of one Protobuf schema (a .proto file).
type protobufCodec struct {
	schema   *protobuf.Schema
	messages *protoread.Schema
	names    int64 // the result of schema.Expansion; see codec.expansion

	ownJSON, javaJSON func() *protobufjson.Decoder // each is compiled at its first use
	input             func() *protobufInput

	written protoreflect.MessageDescriptor // the message type that JSON input is encoded as
	index   []int                          // the message indexes of written
	changes *changesCache                  // the field changes between this schema and the Go types that its records were decoded into
}

func newProtobuf(schema *protobuf.Schema) (codec, error) {
	messages := protoread.Compile(schema)
	c := &protobufCodec{schema: schema, messages: messages, names: schema.Expansion(), changes: new(changesCache),
		ownJSON:  sync.OnceValue(func() *protobufjson.Decoder { return protobufjson.NewDecoder(messages, protobufjson.Own()) }),
		javaJSON: sync.OnceValue(func() *protobufjson.Decoder { return protobufjson.NewDecoder(messages, protobufjson.Java()) }),
		input:    sync.OnceValue(func() *protobufInput { return newProtobufInput(schema, messages) }),
	}
	return c, c.choose("")
}

// choose selects the message type that JSON input is encoded as. The empty name selects the first message.
func (c *protobufCodec) choose(name string) error {
	index, err := c.schema.MessageIndex(name)
	if err != nil {
		return err
	}
	m, err := c.messages.At(index)
	if err == nil {
		c.written, c.index = m.Descriptor, index
	}
	return err
}

func (c *protobufCodec) name() string          { return string(c.written.FullName()) }
func (c *protobufCodec) language() format.Type { return Protobuf }
func (c *protobufCodec) expansion() int64      { return c.names }
func (c *protobufCodec) writable() error       { return nil }

func (c *protobufCodec) encode(dst []byte, v any) ([]byte, []int, error) {
	m, ok := v.(proto.Message)
	if !ok {
		return nil, nil, fmt.Errorf("%T is no proto.Message", v)
	}
	d := m.ProtoReflect().Descriptor()
	index := indexOf(d)
	if ours, err := c.messages.At(index); err != nil || ours.Descriptor.FullName() != d.FullName() {
		return nil, nil, fmt.Errorf("the schema has no message %s at that place", d.FullName())
	}
	dst, err := proto.MarshalOptions{}.MarshalAppend(dst, m)
	return dst, index, err
}

// indexOf returns the message indexes of a message type: its position at each level of nesting, beginning at the file.
func indexOf(d protoreflect.MessageDescriptor) []int {
	var index []int
	for at := protoreflect.Descriptor(d); ; at = at.Parent() {
		if _, isMessage := at.(protoreflect.MessageDescriptor); !isMessage {
			slices.Reverse(index)
			return index
		}
		index = append(index, at.Index())
	}
}

func (c *protobufCodec) fromJSON(a *work.Account, dst, text []byte) ([]byte, []int, error) {
	if !footprint.ProtobufJSON(a, text) {
		return nil, nil, tooCostly(a)
	}
	dst, err := c.input().encode(dst, c.written, text)
	return dst, c.index, err
}

// decode leaves the parsing to Protobuf's library, which alone can fill the caller's message.
func (c *protobufCodec) decode(writer codec, index []int, record []byte, v any) (err error) {
	defer protobuf.FailOnPanic(&err) // v may be a dynamic message
	w, ok := writer.(*protobufCodec)
	if !ok {
		return fmt.Errorf("the record was not written with a Protobuf schema")
	}
	m, ok := v.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is no proto.Message", v)
	}
	written, err := w.messages.At(index)
	if err != nil {
		return err
	}
	changes, err := w.changes.between(written, m.ProtoReflect().Descriptor())
	if err != nil {
		return err
	}
	if changes != nil {
		if record, err = changes.convert(make([]byte, 0, len(record)), record, 0); err != nil {
			return fmt.Errorf("the record cannot be read with this schema: %w", err)
		}
	}
	return proto.Unmarshal(record, m)
}

func (c *protobufCodec) toJSON(a *work.Account, index []int, record []byte) ([]byte, error) {
	return c.jsonBy(c.ownJSON(), a, index, record)
}

func (c *protobufCodec) jsonBy(decoder *protobufjson.Decoder, a *work.Account, index []int, record []byte) ([]byte, error) {
	m, err := c.messages.At(index)
	if err != nil {
		return nil, err
	}
	text, err := decoder.JSON(m, record, a)
	return text, orTooCostly(a, err)
}
