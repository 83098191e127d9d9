package share

import (
	"cmp"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file has a shard's handlers for one share partition. Each returns the response and the records to store, or an error. The error
// codes, and the order of the checks, are Kafka's.

// initialize begins a state epoch: what was known of the share partition is dropped.
func (s *Shard) initialize(k Key, q *wire.InitializeShareGroupStateRequestPartitions, now time.Time) (a wire.InitializeShareGroupStateResponsePartitions, records []coordinator.Record, err error) {
	a.Partition = k.Partition
	err = s.checkIncarnation(k, q.TopicStamp)
	if err != nil {
		return a, nil, err
	}
	t := s.find(k)
	switch {
	case k.Partition < 0:
		return a, nil, negative("partition")
	case q.StateEpoch < 0:
		return a, nil, negative("state epoch")
	case t != nil && t.stateEpoch > q.StateEpoch:
		return a, nil, staleState(t, q.StateEpoch)
	case !s.exists(k):
		return a, nil, missing(k)
	}
	ms := now.UnixMilli()
	next := state{stateEpoch: q.StateEpoch, start: q.StartOffset, complete: unknown, createdMs: ms, writtenMs: ms, stamp: s.topic(k).IncarnationStamp()}
	if q.StartOffset != unknown { // no record after the start offset is complete yet
		next.complete = 0
	} else {
		next.startMs = q.StartTimestamp
	}
	if t != nil {
		next.snapshotEpoch = t.snapshotEpoch + 1
	}
	return a, []coordinator.Record{next.snapshot(k)}, nil
}

// read returns the state to the leader of the partition, whose epoch fences the leaders before it.
func (s *Shard) read(k Key, q *wire.ReadShareGroupStateRequestPartitions, now time.Time) (a wire.ReadShareGroupStateResponsePartitions, records []coordinator.Record, err error) {
	a.Partition = k.Partition
	err = s.checkIncarnation(k, q.TopicStamp)
	if err != nil {
		return a, nil, err
	}
	t := s.find(k)
	switch {
	case k.Partition < 0:
		return a, nil, negative("partition")
	case q.LeaderEpoch < 0:
		return a, nil, negative("leader epoch")
	case t == nil:
		return a, nil, uninitialized(k)
	case t.fence > q.LeaderEpoch:
		return a, nil, staleLeader(t, q.LeaderEpoch)
	case !s.exists(k):
		return a, nil, missing(k)
	}
	a.StateEpoch, a.StartOffset, a.StateBatches = t.stateEpoch, t.start, converted[wire.ReadShareGroupStateResponseStateBatches](t.batches)
	a.StartTimestamp = t.startMs
	if t.fence != q.LeaderEpoch {
		records = append(records, s.changed(k, t, q.LeaderEpoch, t.start, t.complete, nil, now))
	}
	return a, records, nil
}

// write stores the state that the leader of the partition sends.
func (s *Shard) write(k Key, q *wire.WriteShareGroupStateRequestPartitions, now time.Time) (a wire.WriteShareGroupStateResponsePartitions, records []coordinator.Record, err error) {
	a.Partition = k.Partition
	err = s.checkIncarnation(k, q.TopicStamp)
	if err != nil {
		return a, nil, err
	}
	t := s.find(k)
	switch {
	case k.Partition < 0:
		return a, nil, negative("partition")
	case q.LeaderEpoch < 0:
		return a, nil, negative("leader epoch")
	case q.StateEpoch < 0:
		return a, nil, negative("state epoch")
	case t == nil:
		return a, nil, uninitialized(k)
	case t.fence > q.LeaderEpoch:
		return a, nil, staleLeader(t, q.LeaderEpoch)
	case t.stateEpoch > q.StateEpoch:
		return a, nil, staleState(t, q.StateEpoch)
	case !s.exists(k):
		return a, nil, missing(k)
	}
	s.c.figures.writes.Add(1)
	return a, []coordinator.Record{s.changed(k, t, t.leaderEpoch, q.StartOffset, q.DeliveryCompleteCount, converted[batch](q.StateBatches), now)}, nil
}

// changed is the record of a change: an update or, after UpdatesPerSnapshot of them, a snapshot. If start is unknown, the stored start
// offset stays.
func (s *Shard) changed(k Key, t *state, leaderEpoch int32, start int64, complete int32, batches []batch, now time.Time) coordinator.Record {
	update := &wire.ShareUpdateValue{
		SnapshotEpoch: t.snapshotEpoch, LeaderEpoch: leaderEpoch, StartOffset: start, DeliveryCompleteCount: complete,
		StateBatches: converted[wire.ShareUpdateValueStateBatches](combined(batches, start)),
	}
	if t.updates < s.c.o.Config.UpdatesPerSnapshot {
		return coordinator.Record{Key: &wire.ShareUpdateKey{GroupID: k.Group, TopicID: k.Topic, Partition: k.Partition}, Value: update}
	}
	next := t.merged(update)
	next.snapshotEpoch++
	next.stamp = cmp.Or(t.stamp, s.topic(k).IncarnationStamp())
	next.createdMs, next.writtenMs = now.UnixMilli(), now.UnixMilli()
	return next.snapshot(k)
}

// summary returns where the group is in the partition to the coordinator of the group, or to a client that asks that one.
func (s *Shard) summary(k Key, _ *wire.ReadShareGroupStateSummaryRequestPartitions, _ time.Time) (a wire.ReadShareGroupStateSummaryResponsePartitions, records []coordinator.Record, err error) {
	a.Partition = k.Partition
	switch {
	case k.Partition < 0:
		return a, nil, negative("partition")
	case !s.exists(k):
		return a, nil, missing(k)
	}
	a.StartOffset, a.DeliveryCompleteCount = unknown, unknown
	if t := s.find(k); t != nil && !t.superseded(s.topic(k)) {
		a.StateEpoch, a.LeaderEpoch, a.StartOffset, a.DeliveryCompleteCount = t.stateEpoch, t.leaderEpoch, t.start, t.complete
		backoff, _ := metadata.ShareBackoffMs(s.c.image.Load().Config(kafka.ResourceGroup, k.Group))
		a.Waiting = count(t.batches, func(b *batch) bool {
			return b.failed() && (backoff > 0 || b.DeliveryCount >= metadata.ShareDeliveries)
		})
	}
	return a, nil, nil
}

// delete forgets a share partition. That of one which is not known succeeds.
func (s *Shard) delete(k Key, _ *wire.DeleteShareGroupStateRequestPartitions, _ time.Time) (a wire.DeleteShareGroupStateResponsePartitions, records []coordinator.Record, err error) {
	a.Partition = k.Partition
	switch {
	case k.Partition < 0:
		return a, nil, negative("partition")
	case !s.exists(k):
		return a, nil, missing(k)
	case s.find(k) == nil:
		return a, nil, nil
	}
	return a, []coordinator.Record{tombstone(k)}, nil
}

func (s *Shard) topic(k Key) *metadata.Topic { return s.c.image.Load().TopicByID(k.Topic) }

// checkIncarnation refuses a request unless the caller, this node and the stored state mean the same incarnation of the topic. stamp is the caller's.
func (s *Shard) checkIncarnation(k Key, stamp int64) error {
	switch topic := s.topic(k); {
	case topic == nil:
	case topic.CreatedAfter(stamp):
		return missing(k)
	case stamp > topic.MaxIncarnationStamp():
		return kafka.CoordinatorNotAvailable.Errorf("the metadata of the topic %s is older here than at the caller", k.Topic)
	case s.find(k).superseded(topic):
		return kafka.CoordinatorNotAvailable.Errorf("the state of a deleted topic with the id %s has yet to be deleted", k.Topic)
	}
	return nil
}

// exists reports whether the cluster has the partition.
func (s *Shard) exists(k Key) bool { return s.c.image.Load().Partition(k.Topic, k.Partition) != nil }

func negative(what string) error {
	return kafka.InvalidRequest.Errorf("the %s cannot be negative", what)
}

func uninitialized(k Key) error {
	return kafka.InvalidRequest.Errorf("the state of partition %d of the topic %s was not initialized for the share group %s", k.Partition, k.Topic, k.Group)
}

func missing(k Key) error {
	return kafka.UnknownTopicOrPartition.Errorf("there is no partition %d of a topic %s", k.Partition, k.Topic)
}

func staleLeader(t *state, epoch int32) error {
	return kafka.FencedLeaderEpoch.Errorf("the leader epoch %d is older than %d, in which the state was read last", epoch, t.fence)
}

func staleState(t *state, epoch int32) error {
	return kafka.FencedStateEpoch.Errorf("the state epoch %d is older than %d, the current one", epoch, t.stateEpoch)
}
