package view

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/client/scan"
)

// isByKey reports whether the result is right only if all records of a key reach one shard.
func (s *stored) isByKey() bool { return s.Shards > 1 && s.class.ByKey }

// checkPartitionCounts refuses streams in which a key has more than one partition number.
func (s *stored) checkPartitionCounts() error {
	var first *input
	for _, in := range s.inputs {
		if !s.isByKey() || !in.isStream() {
			continue
		}
		count, before := len(in.topic.Detail.Partitions), s.next.Sources[in.name].Count
		if before != 0 && count != before {
			return fmt.Errorf("%s has got more partitions, so its keys have moved to other shards than their state; "+
				"create the view again without shards", in.Topic)
		}
		if first != nil && count != len(first.topic.Detail.Partitions) {
			return fmt.Errorf("%s and %s have different numbers of partitions, so a key would reach two shards; remove the shards from the view",
				first.Topic, in.Topic)
		}
		first = in
	}
	return nil
}

// checkPlacement implements follower.admit. Clients hash keys differently, so nothing but the records shows that a key keeps to one partition.
func (s *stored) checkPlacement(in *input, part scan.Part) error {
	if !in.isStream() {
		return nil
	}
	partitioner, _ := s.partitioner() // Parse has checked it
	for _, r := range part.Records {
		key := r.Key
		if key == nil { // some partitioners spread these
			key = []byte{}
		}
		if partitioner(key, len(in.topic.Detail.Partitions)) == int(r.Partition) {
			continue
		}
		return pause{fmt.Errorf("the record at offset %d of partition %d of %s is not where the partitioner %s puts its key, so two shards might "+
			"count that key. Declare the partitioner of the topic's producers, or create the view without shards",
			r.Offset, r.Partition, in.Topic, s.partitionerName())}
	}
	return nil
}
