package controller

import (
	"bytes"
	"iter"
	"math/bits"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// replicaIndex maps each broker to the partitions that have a replica on it, as one bitmap of partition numbers for each topic. It is
// updated with every proposed batch, so it includes the controller's uncommitted records.
type replicaIndex struct {
	brokers map[int32]map[kafka.TopicID][]uint64
}

func newReplicaIndex(image *metadata.Image) *replicaIndex {
	x := &replicaIndex{brokers: make(map[int32]map[kafka.TopicID][]uint64)}
	for t := range image.Topics() {
		x.replace(nil, t)
	}
	return x
}

// replace updates the index after a topic has changed. old is nil for a created topic, and new is nil for a deleted one.
func (x *replicaIndex) replace(old, new *metadata.Topic) {
	if old != nil && new != nil && old.ID != new.ID {
		x.replace(old, nil)
		old = nil
	}
	count := 0
	if old != nil {
		count = len(old.Partitions)
	}
	if new != nil {
		count = max(count, len(new.Partitions))
	}
	for i := range int32(count) {
		before, after := old.Partition(i), new.Partition(i)
		if before == after {
			continue
		}
		if before != nil && after != nil && slices.Equal(before.Replicas, after.Replicas) {
			continue
		}
		if before != nil {
			for _, broker := range before.Replicas {
				x.clear(broker, old.ID, i)
			}
		}
		if after != nil {
			for _, broker := range after.Replicas {
				x.set(broker, new.ID, i)
			}
		}
	}
}

func (x *replicaIndex) set(broker int32, topic kafka.TopicID, partition int32) {
	topics := x.brokers[broker]
	if topics == nil {
		topics = make(map[kafka.TopicID][]uint64)
		x.brokers[broker] = topics
	}
	words := topics[topic]
	for int(partition/64) >= len(words) {
		words = append(words, 0)
	}
	words[partition/64] |= 1 << (partition % 64)
	topics[topic] = words
}

func (x *replicaIndex) clear(broker int32, topic kafka.TopicID, partition int32) {
	words := x.brokers[broker][topic]
	if int(partition/64) >= len(words) {
		return
	}
	words[partition/64] &^= 1 << (partition % 64)
	for _, word := range words {
		if word != 0 {
			return
		}
	}
	delete(x.brokers[broker], topic)
}

// hasReplicas reports whether any replica is assigned to a broker.
func (x *replicaIndex) hasReplicas(broker int32) bool { return len(x.brokers[broker]) > 0 }

// partitions iterates over the partitions with a replica on the broker, sorted by topic id and partition number. Callers write
// records in this order, so it must not depend on Go's random map order.
func (x *replicaIndex) partitions(broker int32) iter.Seq[kafka.TopicIDPartition] {
	return func(yield func(kafka.TopicIDPartition) bool) {
		topics := x.brokers[broker]
		ids := make([]kafka.TopicID, 0, len(topics))
		for id := range topics {
			ids = append(ids, id)
		}
		slices.SortFunc(ids, func(a, b kafka.TopicID) int { return bytes.Compare(a[:], b[:]) })
		for _, id := range ids {
			for w, word := range topics[id] {
				for ; word != 0; word &= word - 1 {
					p := int32(w*64 + bits.TrailingZeros64(word))
					if !yield(kafka.TopicIDPartition{TopicID: id, Partition: p}) {
						return
					}
				}
			}
		}
	}
}
