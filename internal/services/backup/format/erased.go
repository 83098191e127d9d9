package format

import (
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// Erased has the erased keys of the partitions of a point. It is immutable.
type Erased map[CopyID]*ErasedKeys

// ErasedKeys are the erased keys of one partition.
type ErasedKeys struct {
	// End is the offset from which on no value is erased.
	End int64

	salts []kafka.TopicID
	below map[KeyHash]int64
}

// Covers reports whether the value of a key at an offset is erased.
func (k *ErasedKeys) Covers(key []byte, offset int64) bool {
	return key != nil && slices.ContainsFunc(k.salts, func(salt kafka.TopicID) bool { return offset < k.below[HashKey(salt, key)] })
}

// ErasedIn applies erasures to some topics of a point, which may be older than the erasures.
func ErasedIn(point int64, topics []Topic, erasures []Erasure) Erased {
	byTopic := map[kafka.TopicID][]Erasure{}
	for _, e := range erasures {
		byTopic[e.Topic] = append(byTopic[e.Topic], e)
	}
	erased := Erased{}
	for id, ofTopic := range byTopic {
		for _, t := range topics {
			if copyrules.Related(id, t.ID) {
				erased.add(point, t, ofTopic)
			}
		}
	}
	return erased
}

// add enters the erasures of a topic that has the same original as t.
func (erased Erased) add(point int64, t Topic, erasures []Erasure) {
	for _, e := range erasures {
		below := e.Offset
		if e.Topic != t.ID {
			if point >= e.Point || slices.Contains(e.Living, t.ID) {
				continue
			}
			below = math.MaxInt64 // the former topic was gone before the erasure, so all its values are older
		}
		if e.Partition < 0 || int(e.Partition) >= len(t.Partitions) {
			continue
		}
		cut := t.Partitions[e.Partition].Cut
		if min(below, cut.End) <= cut.Start {
			continue
		}
		keys := erased[cut.Copy]
		if keys == nil {
			keys = &ErasedKeys{below: map[KeyHash]int64{}}
			erased[cut.Copy] = keys
		}
		if !slices.Contains(keys.salts, e.Topic) {
			keys.salts = append(keys.salts, e.Topic)
		}
		keys.End, keys.below[e.Key] = max(keys.End, below), max(keys.below[e.Key], below)
	}
}

// Count returns the number of erased keys of a topic. A key counts again if it was erased again after a restore.
func (erased Erased) Count(t Topic) int {
	distinct := map[KeyHash]bool{}
	for _, p := range t.Partitions {
		if keys := erased[p.Copy]; keys != nil {
			for hash := range keys.below {
				distinct[hash] = true
			}
		}
	}
	return len(distinct)
}
