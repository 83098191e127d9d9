// Package cdc reads the change events of a captured database table into a topology of package streams, as a [Table] or as its [Inserts].
//
// The topic has Debezium's events in JSON, with or without schemas, or in Avro, JSON Schema or Protobuf. The last three need a registry;
// otherwise it may be nil.
//
// # Types
//
// A row is a struct whose fields have the names of columns in their json tags; `millrace streams types` prints one. Columns without a
// field are ignored. A column that can be NULL needs a pointer or a slice, and one that some events lack needs the tag `cdc:"optional"`
// too. Any other value that does not fit its field is a failure of the stage streams.Processing.
//
// A key is the value of the key's only column, or a struct with all of them. Like every type of a topology, keys and rows need a codec,
// which is used for stores and repartition topics.
//
// The manual has the rules in docs/connect/capture-streams.md.
package cdc

import (
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/registry/serde"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
)

// ErrLostValue is the failure of an event that lacks the value of a field, because the connector could not convert or fetch it. If
// OnError skips the event, the next snapshot or change of the row makes up for it.
var ErrLostValue = errors.New("the change event lacks a value")

// Table reads a captured topic as the current rows of its table. Its store is named after the topic, with the suffix -table.
//
// A join finds the rows of the first snapshot for records of any age, and finds a change for the inserts of the same transaction.
//
// After a change of the table that its topic lacks, queries of the store also return streams.ErrIncomplete, until a snapshot has ended.
func Table[K, V any](b *streams.Builder, topic string, registry *serde.Registry) streams.Table[K, V] {
	name := topic + "-table"
	return read(b, topic, name, registry, reader[K, V]{}).ToTable(streams.Store(name))
}

// Inserts reads a captured topic as a stream that has each row once, as it was in its first event. Updates, deletes, changed keys and
// repeated snapshots give no record.
//
// A record's time is the result of insertedAt. If that function is nil, it is the time of the commit, and all rows of a snapshot have the
// time of the snapshot, which puts them into the same window. A result that is more than 10 minutes after the event is replaced by the
// time of the event.
func Inserts[K, V any](b *streams.Builder, topic string, registry *serde.Registry, insertedAt func(V) time.Time) streams.Stream[K, V] {
	return read(b, topic, topic+"-inserts", registry, reader[K, V]{inserts: true, insertedAt: insertedAt})
}

// read repartitions the events by the application's own encoding of their keys, and then applies them to the stores. The connector's
// bytes would not do: they differ between topics, and change with the key's schema, which moves a row to another partition.
func read[K, V any](b *streams.Builder, topic, name string, registry *serde.Registry, r reader[K, V]) streams.Stream[K, V] {
	var invalid error
	r.keys, r.rows, invalid = layoutsOf[K, V]()
	decoders := newDecoders(registry, topic)
	events := streams.StreamFrom[document, event](b, topic,
		streams.With(keyCodec(decoders), eventCodec(decoders)), streams.EventTime(r.orderTime))
	changes := streams.Process(events,
		func(t *streams.Task, forward func(streams.Record[K, change]) error) (func(streams.Record[document, event]) error, error) {
			marks := newMarker[K](topic)
			return func(e streams.Record[document, event]) error {
				c, err := r.changeOf(e, t.Source())
				if err != nil {
					return err
				}
				if r.inserts { // a row that was removed has still been inserted
					return forward(c)
				}
				return marks.forward(c, e, forward)
			}, invalid
		})
	placed := changes.Repartition(streams.Topic(name), streams.With[K](nil, changeCodec[change]{codec.JSON[change]()}))
	entries := streams.With(codec.String(), codec.JSON[entry]())
	rows := streams.KeyValueStore[string, entry](b, name+"-rows", entries)
	deleted := streams.KeyValueStore[string, entry](b, name+"-deleted", entries)
	return streams.ProcessValues(placed,
		func(t *streams.Task, forward func(streams.Record[K, V]) error) (func(streams.Record[K, change]) error, error) {
			a := &applier[K, V]{reader: r, topic: topic, task: t, live: rows.Open(t), deleted: deleted.Open(t), forward: forward}
			return a.apply, errors.Join(invalid, a.open(t))
		}, rows, deleted)
}

// changeCodec implements destination.ChangeCodec.
type changeCodec[T any] struct{ codec.Codec[T] }

func (changeCodec[T]) SnapshotHeader() string { return envelope.SnapshotBeginHeader }
