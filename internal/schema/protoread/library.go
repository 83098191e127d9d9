package protoread

import (
	"bytes"
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

// LibraryJSON has Protobuf's library parse a message and write its JSON, without white space. It is for the messages whose JSON has rules
// of its own, such as Any and Struct, and for those with extensions.
//
// An invalid message fails the reader. The error is that of a valid message which has no JSON, such as an Any of an unknown type.
func (r *Reader) LibraryJSON(o *Opened, options protojson.MarshalOptions) (_ []byte, noJSON error) {
	var invalid error
	defer func() { r.Fail(invalid) }()
	defer protobuf.FailOnPanic(&invalid)
	types, reserve := o.schema.Types, footprint.Protobuf
	if options.EmitDefaultValues {
		reserve = footprint.ProtobufWithDefaults
	}
	if r.err != nil || !reserve(r.account, types, o.Descriptor, o.value.Bytes) {
		invalid = r.account.Err()
		return nil, nil
	}
	m := dynamicpb.NewMessage(o.Descriptor)
	if invalid = (proto.UnmarshalOptions{Resolver: types, RecursionLimit: r.maxDepth - r.depth + 1}).Unmarshal(o.value.Bytes, m); invalid != nil {
		return nil, nil
	}
	options.Resolver = types
	text, err := options.Marshal(m)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer // package protojson varies its white space
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}
