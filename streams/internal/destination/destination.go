// Package destination tells a codec which topic it writes or reads.
package destination

import "github.com/millrace-io/millrace/streams/codec"

// Topic is where the bytes of a codec go.
type Topic struct {
	Name     string
	Internal bool // the name begins with the application id

	Inputs, Outputs func(topic string) bool // report whether the application reads or writes a topic
}

// Codec is a codec that depends on the topic which it writes.
type Codec[T any] interface {
	For(Topic) codec.Codec[T]
}

// Reader is a codec that depends on the input topic which it reads.
type Reader[T any] interface {
	DecodeFrom(topic string, key bool, src []byte) (T, error)
}

// SchemaCodec is a codec whose bytes begin with the id of a schema in a registry.
type SchemaCodec interface {
	WritesSchemaID()
}

// ChangeCodec is a codec of the change events of a table. Its source is read from the beginning, like that of a table. In a repartition
// topic, an event without a key concerns all rows, and goes to every partition.
type ChangeCodec interface {
	// SnapshotHeader returns the name of the header on the first event of a snapshot of the whole table.
	SnapshotHeader() string
}

// Bind returns the codec with which c writes a topic.
func Bind[T any](c codec.Codec[T], to Topic) codec.Codec[T] {
	if dependent, ok := c.(Codec[T]); ok {
		return dependent.For(to)
	}
	return c
}
