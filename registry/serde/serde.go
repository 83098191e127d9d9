package serde

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/client/memo"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// codec encodes and decodes records with one schema.
type codec interface {
	// name returns the full name of the record, which some subject name strategies use.
	name() string
	language() format.Type
	// expansion is the memory of the schema that is out of proportion to its text.
	expansion() int64
	// writable returns an error for a schema that is invalid, but whose records can be read.
	writable() error
	fields() map[string]Field
	encode(dst []byte, v any) (record []byte, index []int, err error)
	// fromJSON and toJSON charge the account before they decode.
	fromJSON(a *work.Account, dst, text []byte) (record []byte, index []int, err error)
	// decode reads a record into v, with this codec's schema as the reader schema. writer must be a codec of the same schema type.
	decode(writer codec, index []int, record []byte, v any) error
	toJSON(a *work.Account, index []int, record []byte) ([]byte, error)
}

func tooCostly(a *work.Account) error { return fmt.Errorf("the record costs too much: %w", a.Err()) }

// fromJSON encodes a text within the limit of one record.
func fromJSON(ctx context.Context, c codec, dst, text []byte) (record []byte, index []int, err error) {
	if err := c.writable(); err != nil {
		return nil, nil, err
	}
	account := footprint.Account(ctx, len(text))
	defer account.Reset()
	return c.fromJSON(&account, dst, text)
}

// Subject is a subject name strategy: it returns the subject that a schema is registered under.
type Subject func(topic, record string, key bool) string

// TopicName is the TopicNameStrategy, which gives subjects such as orders-value and orders-key. A topic then has one type of record.
func TopicName(topic, _ string, key bool) string {
	if key {
		return topic + "-key"
	}
	return topic + "-value"
}

// RecordName is the RecordNameStrategy, which gives a subject such as com.example.Order, whatever the topic is.
func RecordName(_, record string, _ bool) string { return record }

// TopicRecordName is the TopicRecordNameStrategy, which gives a subject such as orders-com.example.Order. A topic may then have several
// types of records.
func TopicRecordName(topic, record string, _ bool) string { return topic + "-" + record }

// Option changes a Serde.
type Option func(*Serde)

// Key makes the Serde encode and decode record keys instead of values.
func Key() Option { return func(s *Serde) { s.key = true } }

// Subjects sets the subject name strategy. The default is TopicName.
func Subjects(name Subject) Option { return func(s *Serde) { s.subject = name } }

// LookUp has the Serde use only schemas that are registered already.
func LookUp() Option { return func(s *Serde) { s.lookUp = true } }

// Normalize has the registry take schemas that mean the same for the same.
func Normalize() Option { return func(s *Serde) { s.normalize = true } }

// Registered has the Serde write this id, whatever the topic is. It is the id that the registry has for the schema.
func Registered(id int) Option { return func(s *Serde) { s.registered = id } }

// Message names the message of a Protobuf schema that JSON is written as; the first one unless told.
func Message(name string) Option { return func(s *Serde) { s.message = name } }

// Serde writes and reads the records of one schema. Its methods may be called at once.
type Serde struct {
	registry               *Registry
	schema                 Schema
	codec                  codec
	subject                Subject
	key, lookUp, normalize bool
	registered             int // 0: the subject decides
	message                string

	ids memo.Memo[string, int] // by subject
}

// Serde makes a Serde of a schema. References are fetched from the registry.
func (r *Registry) Serde(ctx context.Context, schema Schema, options ...Option) (*Serde, error) {
	c, err := r.codec(ctx, schema)
	if err != nil {
		return nil, err
	}
	s := &Serde{registry: r, schema: schema, codec: c, subject: r.Subject, lookUp: r.lookUp, normalize: r.normalize}
	for _, o := range options {
		o(s)
	}
	if s.codec, err = withMessage(c, s.message); err != nil {
		return nil, err
	}
	return s, nil
}

// withMessage returns a codec that writes JSON as a message of a Protobuf schema. It does not change c, which may be shared.
func withMessage(c codec, message string) (codec, error) {
	file, isProtobuf := c.(*protobufCodec)
	switch {
	case message == "":
		return c, nil
	case !isProtobuf:
		return nil, fmt.Errorf("only a schema of Protobuf has messages")
	}
	chosen := *file
	return &chosen, chosen.choose(message)
}

// id returns the id of the schema under the subject of a topic, and registers it when it must.
func (s *Serde) id(ctx context.Context, topic string) (int, error) {
	if s.registered != 0 {
		return s.registered, nil
	}
	subject := s.subject(topic, s.codec.name(), s.key)
	return s.ids.Get(subject, func() (int, error) {
		return s.registry.id(ctx, subject, toClient(s.schema), s.lookUp, s.normalize)
	})
}

// Encode writes a value for a topic: a struct or map for Avro and JSON, a proto.Message for Protobuf.
func (s *Serde) Encode(ctx context.Context, topic string, v any) ([]byte, error) {
	return s.Append(ctx, nil, topic, v)
}

// Append is Encode that appends to a slice.
func (s *Serde) Append(ctx context.Context, dst []byte, topic string, v any) ([]byte, error) {
	return s.write(ctx, dst, topic, func(dst []byte) ([]byte, []int, error) { return s.codec.encode(dst, v) })
}

// EncodeJSON writes a value that is given as JSON.
func (s *Serde) EncodeJSON(ctx context.Context, topic string, text []byte) ([]byte, error) {
	return s.write(ctx, nil, topic, func(dst []byte) ([]byte, []int, error) { return fromJSON(ctx, s.codec, dst, text) })
}

func (s *Serde) write(ctx context.Context, dst []byte, topic string, encode func(dst []byte) ([]byte, []int, error)) ([]byte, error) {
	if err := s.codec.writable(); err != nil { // before the schema is registered
		return nil, err
	}
	id, err := s.id(ctx, topic)
	if err != nil {
		return nil, err
	}
	return appendWithID(dst, id, encode)
}

// buffers hold records while they grow, so that each result is allocated once, at its size. Those beyond maxBufferBytes are not kept.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

const maxBufferBytes = 64 << 10

// appendWithID appends the header of a record, and then what encode writes. Only Protobuf's encoders return message indexes.
func appendWithID(dst []byte, id int, encode func(dst []byte) (record []byte, index []int, err error)) ([]byte, error) {
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	record, index, err := encode((*buffer)[:0])
	if err != nil {
		return nil, err
	}
	size := len(record)
	if record, err = header.AppendEncode(record, id, index); err != nil { // a Protobuf record's header is known only now
		return nil, err
	}
	if cap(record) <= maxBufferBytes {
		*buffer = record
	}
	return append(append(slices.Grow(dst, len(record)), record[size:]...), record[:size]...), nil
}

// Decode reads a record into a value, whatever version of the schema it was written with. It converts a time or a decimal to the unit or
// the scale of its own schema, and returns an error for a value that this schema cannot hold exactly. Pass a context from
// [ForTopic] if the topic may be mirrored from another cluster.
func (s *Serde) Decode(ctx context.Context, record []byte, v any) error {
	writer, index, rest, err := s.registry.writer(ctx, record)
	if err != nil {
		return err
	}
	return s.codec.decode(writer, index, rest, v)
}
