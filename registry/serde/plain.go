package serde

import (
	"context"

	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// DecodePlain is like DecodeText, but writes Avro's logical types readably: a decimal as a number, and a date or a time in ISO 8601.
func (r *Registry) DecodePlain(ctx context.Context, record []byte) (text []byte, in format.Type, err error) {
	return r.decodeText(ctx, record, plain)
}

// EncodePlain is EncodeJSON that also reads what DecodePlain writes. It refuses text for an Avro decimal, such as "9.90", which EncodeJSON
// takes for four raw bytes. It also refuses a number that a float or a double of Avro or Protobuf would round.
func (r *Registry) EncodePlain(ctx context.Context, id int, text []byte) ([]byte, error) {
	return r.encodeText(ctx, id, text, plain)
}

// EncodePlainMessage is [Registry.EncodePlain] for a named message of a Protobuf schema. The empty name stands for the first message,
// and is the only name that other schemas accept.
func (r *Registry) EncodePlainMessage(ctx context.Context, id int, message string, text []byte) ([]byte, error) {
	c, err := r.byID(ctx, id, "")
	if err != nil {
		return nil, err
	}
	if c, err = withMessage(c, message); err != nil {
		return nil, err
	}
	return encodeWithID(ctx, plain(c), id, text)
}

// EncodePlain is to EncodeJSON what [Registry.EncodePlain] is to [Registry.EncodeJSON].
func (s *Serde) EncodePlain(ctx context.Context, topic string, text []byte) ([]byte, error) {
	return s.write(ctx, nil, topic, func(dst []byte) ([]byte, []int, error) { return fromJSON(ctx, plain(s.codec), dst, text) })
}

// EncodeRow is EncodePlain for a row of a table, such as CSV. It refuses a number for an Avro date.
func (s *Serde) EncodeRow(ctx context.Context, topic string, text []byte) ([]byte, error) {
	c := plain(s.codec)
	if avro, ok := s.codec.(*avroCodec); ok {
		c = rowAvro{plainAvro{avro}}
	}
	return s.write(ctx, nil, topic, func(dst []byte) ([]byte, []int, error) { return fromJSON(ctx, c, dst, text) })
}

// own keeps the JSON encoding that the codec's format defines.
func own(c codec) codec { return c }

// plain selects the readable JSON of DecodePlain and EncodePlain.
func plain(c codec) codec {
	switch c := c.(type) {
	case *avroCodec:
		return plainAvro{c}
	case *protobufCodec:
		return plainProtobuf{c}
	}
	return c
}

type plainAvro struct{ *avroCodec }

// rowAvro encodes the rows of a table.
type rowAvro struct{ plainAvro }

func (c plainAvro) fromJSON(a *work.Account, dst, text []byte) ([]byte, []int, error) {
	record, err := c.json.Encode(dst, text, a)
	return record, nil, orTooCostly(a, err)
}

func (c rowAvro) fromJSON(a *work.Account, dst, text []byte) ([]byte, []int, error) {
	record, err := c.json.EncodeRow(dst, text, a)
	return record, nil, orTooCostly(a, err)
}

func (c plainAvro) toJSON(a *work.Account, _ []int, record []byte) ([]byte, error) {
	text, err := c.json.Plain(record, a)
	return text, orTooCostly(a, err)
}

func orTooCostly(a *work.Account, err error) error {
	if a.Err() != nil {
		return tooCostly(a)
	}
	return err
}
