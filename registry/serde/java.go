package serde

import (
	"context"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/system/work"
)

// NameOf returns the full name of the record that a schema describes, which some subject name strategies use.
func (r *Registry) NameOf(ctx context.Context, schema sr.Schema) (string, error) {
	c, err := r.codec(ctx, fromClient(schema))
	if err != nil {
		return "", err
	}
	return c.name(), nil
}

// DecodeJava is DecodeJSON with the JSON of Confluent's Java programs: a union of Avro names its branch, as in {"string": "x"}, and
// Protobuf has lowerCamelCase names and the fields that have their default.
func (r *Registry) DecodeJava(ctx context.Context, record []byte) ([]byte, error) {
	text, _, err := r.decodeText(ctx, record, java)
	return text, err
}

// java selects the JSON of Confluent's Java programs.
func java(c codec) codec {
	switch c := c.(type) {
	case *avroCodec:
		return javaAvro{c}
	case *protobufCodec:
		return javaProtobuf{c}
	}
	return c
}

type javaAvro struct{ *avroCodec }

func (c javaAvro) toJSON(a *work.Account, _ []int, record []byte) ([]byte, error) {
	text, err := c.json.Tagged(record, a)
	return text, orTooCostly(a, err)
}

type javaProtobuf struct{ *protobufCodec }

func (c javaProtobuf) toJSON(a *work.Account, index []int, record []byte) ([]byte, error) {
	return c.jsonBy(c.javaJSON(), a, index, record)
}
