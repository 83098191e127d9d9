package connectors

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ReplayGroup returns the consumer group whose offsets record how far the dead-letter queue of a sink has been replayed.
func ReplayGroup(connector string) string { return "millrace-replay-" + connector }

// QueuePartition is a partition of a sink's dead-letter queue.
type QueuePartition struct {
	Partition  int32
	Start, End int64
	Next       int64 // where the next replay begins
	Expired    bool  // retention has deleted records that no replay has read
}

// ReadQueue returns how far each partition of a dead-letter queue has been replayed. replayed reads the offsets of the ReplayGroup.
// A queue that does not exist yet has no partitions, because the worker creates it with the first task.
func ReadQueue(ctx context.Context, admin *kadm.Client, topic string, replayed func() (kadm.OffsetResponses, error)) ([]QueuePartition, error) {
	ends, err := admin.ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("the end of the dead-letter queue %s: %w", topic, err)
	}
	starts, err := admin.ListStartOffsets(ctx, topic)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("the start of the dead-letter queue %s: %w", topic, err)
	}
	committed, err := replayed()
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("the offsets of the replays of %s: %w", topic, err)
	}
	var all []QueuePartition
	ends.Each(func(end kadm.ListedOffset) {
		p := QueuePartition{Partition: end.Partition, Start: starts[topic][end.Partition].Offset, End: end.Offset}
		if o, found := committed.Lookup(topic, p.Partition); found && o.At <= p.End { // beyond the end: the topic was recreated
			p.Next = o.At
		}
		p.Expired = p.Start > p.Next
		p.Next = max(p.Next, p.Start)
		all = append(all, p)
	})
	return all, nil
}
