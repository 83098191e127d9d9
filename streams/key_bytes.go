package streams

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/streams/internal/destination"
)

// A partitioner hashes the bytes of a key, but a join compares decoded keys. If two joined topics encode equal keys differently, for
// example with different schema ids, those keys are in different partitions, and the join misses them. This file detects that.
//
// An input that the application has never committed fails, so that no wrong result is written. Any other only warns: its topic may
// have a few keys of an earlier schema, and the application could neither continue nor skip them.

// keyFormat tells how a source or a repartition sink encodes its keys.
type keyFormat struct {
	// hasSchemaID reports whether the keys begin with the id of their schema in a registry.
	hasSchemaID func() bool
	// encodeAs returns a source's key as a sink would write it, or nil if the key is invalid or the sink has another type of keys.
	encodeAs func(sink *node, key []byte) ([]byte, error)
}

func keyFormatOf[K any](keys *need[K]) keyFormat {
	return keyFormat{
		hasSchemaID: func() bool {
			_, has := keys.Codec.(destination.SchemaCodec)
			return has
		},
		encodeAs: func(sink *node, key []byte) (encoded []byte, err error) {
			defer catch(&err)
			writer, sameType := sink.keyWriter.(*need[K])
			if !sameType {
				return nil, nil
			}
			decoded, err := keys.Decode(key)
			if err != nil {
				return nil, err
			}
			return writer.Append([]byte{}, decoded)
		},
	}
}

// findKeyPeers gives each source the nodes whose keys must have the same bytes as its own.
func (t *Topology) findKeyPeers() {
	for _, n := range t.where(func(n *node) bool { return n.source != nil && !n.internal && !n.global }) {
		for _, peer := range t.copartitioned(n) {
			switch {
			case peer.internal:
				n.keyPeers = append(n.keyPeers, t.where(func(sink *node) bool {
					return sink.source == nil && sink.internal && sink.topic == peer.topic && sink.keyWriter != nil
				})...)
			case peer.topic != n.topic && n.keys.hasSchemaID() && peer.keys.hasSchemaID():
				n.keyPeers = append(n.keyPeers, peer)
			}
		}
	}
}

// comparesKeys reports whether a source topic has key peers, and more than the one partition in which all keys meet.
func (i *instance) comparesKeys(topic string) bool {
	return len(i.sources[topic].keyPeers) > 0 && i.partitions[topic] > 1
}

// errKeyFound ends the search for the first key of a partition.
var errKeyFound = errors.New("found a key")

// firstKeysOf returns a key of each source topic that a new input of a task is compared with. Without them: 1. one topic is read to its
// end, and committed, 2. the other gets its first records, which fails the application, 3. after a restart, no key of the first is fetched.
func (i *instance) firstKeysOf(ctx context.Context, partitions []kafka.TopicPartition, committed map[kafka.TopicPartition]checkpoint) (
	keys map[string][]byte, err error,
) {
	keys = map[string][]byte{}
	for _, tp := range partitions {
		if committed[tp].offset >= 0 || !i.comparesKeys(tp.Topic) {
			continue
		}
		for _, other := range partitions {
			if committed[other].offset >= 0 && slices.Contains(i.sources[tp.Topic].keyPeers, i.sources[other.Topic]) {
				if keys[other.Topic], err = i.firstKey(ctx, other); err != nil {
					return nil, err
				}
			}
		}
	}
	return keys, nil
}

// firstKey returns the oldest key of a partition, or nil.
func (i *instance) firstKey(ctx context.Context, tp kafka.TopicPartition) (key []byte, err error) {
	tail := &scan.Tail{Client: i.client, Topic: tp.Topic, ID: i.topicIDs[tp.Topic], Isolation: scan.Committed}
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return nil, restartIfChanged(err)
	}
	ranges = slices.DeleteFunc(ranges, func(r scan.Range) bool { return r.Partition != tp.Partition })
	err = tail.Read(ctx, ranges, func(p scan.Part) error {
		if key = sampleKey(p.Records); key != nil {
			return errKeyFound
		}
		return nil
	})
	if errors.Is(err, errKeyFound) {
		return key, nil
	}
	return nil, restartIfChanged(err)
}

// sampleKey returns a copy of the first key among some records, or nil.
func sampleKey(records []*kgo.Record) []byte {
	for _, r := range records {
		if len(r.Key) > 0 && !r.Attrs.IsControl() {
			return bytes.Clone(r.Key)
		}
	}
	return nil
}

// checkKeyBytes examines the waiting records of the open tasks: those of a new input before each turn, and others once a second.
func (w *worker) checkKeyBytes() error {
	for _, t := range w.tasks {
		for _, in := range t.inputs {
			if len(in.records) == 0 || !w.comparesKeys(in.topic) || !in.isNew && time.Since(in.compared) < time.Second {
				continue
			}
			in.compared = time.Now()
			if err := w.compareWithPeers(in); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *worker) compareWithPeers(in *input) error {
	key := sampleKey(in.records)
	if key == nil {
		return nil
	}
	in.key = key
	for _, peer := range in.node.keyPeers {
		difference, err := w.compareKey(in, peer)
		switch {
		case errors.Is(err, ErrRetry) && in.isNew: // no record may be joined before the comparison
			return err
		case difference == "":
		case in.isNew || w.hasNewInput(peer, in.partition):
			return fmt.Errorf("%s, so they are in different partitions, and a join would miss them. %s", difference, keyBytesRemedy)
		default:
			w.app.counts.misplaced.Add(1)
			// Verdict: exception: A new input is refused. A running application could neither continue past a few keys of an earlier schema
			// nor skip them.
			w.app.warn(in.topic, "streams: equal keys have different bytes in joined topics, so the join misses them. "+keyBytesRemedy,
				"cause", difference, "partition", in.partition)
		}
	}
	return nil
}

// hasNewInput reports whether a peer reads a partition that the application has never committed.
func (w *worker) hasNewInput(peer *node, partition int32) bool {
	return peer.source != nil && slices.ContainsFunc(peer.topics(), func(topic string) bool {
		in := w.inputs[topic][partition]
		return in != nil && in.isNew
	})
}

const keyBytesRemedy = "Put Repartition behind the source, and read a table as StreamFrom(…).Repartition().ToTable(); " +
	"see docs/use/streams.md#partitioning"

// compareKey says how the last key of an input differs from the keys of a peer, or returns "".
func (w *worker) compareKey(in *input, peer *node) (difference string, err error) {
	if peer.source != nil {
		for _, topic := range peer.topics() {
			other := w.inputs[topic][in.partition]
			if other == nil {
				continue
			}
			if own, theirs := schemaID(in.key), schemaID(other.key); own != 0 && theirs != 0 && own != theirs {
				return fmt.Sprintf("equal keys have the schema id %d in the topic %s, and %d in %s", own, in.topic, theirs, topic), nil
			}
		}
		return "", nil
	}
	encoded, err := in.node.keys.encodeAs(peer, in.key)
	window, partitioner := in.node.windowBytes(), in.node.partitioner
	if err != nil || len(encoded) < max(window, 1) || len(in.key) < window {
		return "", err
	}
	// Many partitions show the difference in a single key. A partitioner of the user's may ignore the bytes that differ.
	const partitions = 10_007
	if partitioner.place(encoded[:len(encoded)-window], partitions) == partitioner.place(in.key[:len(in.key)-window], partitions) {
		return "", nil
	}
	if in.node.keys.hasSchemaID() && schemaID(encoded) != schemaID(in.key) {
		return fmt.Sprintf("equal keys have the schema id %d in the topic %s, and %d in %s",
			schemaID(in.key), in.topic, schemaID(encoded), w.name(peer.topic, true)), nil
	}
	return fmt.Sprintf("equal keys have other bytes in the topic %s than the codec writes to %s", in.topic, w.name(peer.topic, true)), nil
}

// schemaID returns the id with which a key begins in the wire format of a schema registry, or 0.
func schemaID(key []byte) uint32 {
	if len(key) < 5 || key[0] != 0 {
		return 0
	}
	return binary.BigEndian.Uint32(key[1:])
}
