package serde

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/registry/format"
)

// Bare decodes records of one schema that are not prefixed with a schema id. It is safe for concurrent use.
type Bare struct{ codec codec }

// NewBare takes a schema that [Registry.Parse] or a package of registry/format has returned.
func NewBare(schema format.Parsed) (*Bare, error) {
	c, err := codecOf(schema)
	if err != nil {
		return nil, err
	}
	return &Bare{c}, nil
}

// DecodeJSON is [Registry.DecodeJSON]. The index leads to the message of a Protobuf file; nil is the first one.
func (b *Bare) DecodeJSON(ctx context.Context, index []int, record []byte) ([]byte, error) {
	return toJSON(ctx, b.codec, index, record)
}

// DecodePlain is to DecodeJSON what [Registry.DecodePlain] is to [Registry.DecodeText].
func (b *Bare) DecodePlain(ctx context.Context, index []int, record []byte) ([]byte, error) {
	return toJSON(ctx, plain(b.codec), index, record)
}

// toJSON decodes a record within the limit of one record.
func toJSON(ctx context.Context, c codec, index []int, record []byte) ([]byte, error) {
	account := footprint.Account(ctx, len(record))
	defer account.Reset()
	return c.toJSON(&account, index, record)
}

func codecOf(parsed format.Parsed) (codec, error) {
	switch schema := parsed.(type) {
	case *avro.Schema:
		return newAvro(schema)
	case *jsonschema.Schema:
		return &jsonCodec{schema.Title(), schema}, nil
	case *protobuf.Schema:
		return newProtobuf(schema)
	}
	return nil, fmt.Errorf("%T is no schema of Avro, JSON or Protobuf", parsed)
}
