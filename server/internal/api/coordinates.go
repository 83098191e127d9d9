package api

import (
	"errors"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// A broker may take itself for a leader or a coordinator while another has taken over (package replica, "An unconfirmed leader"). A
// request that writes finds that out, since the write is never committed. One that only reads would report a stale state. So a
// broker without a lease holds such a request until its leaderships are confirmed, and refuses it if they are still unconfirmed
// after replica.ConfirmationTimeout.
//
// The codes are those that all clients retry. librdkafka gives up an OffsetFetch after NOT_COORDINATOR or
// COORDINATOR_NOT_AVAILABLE, and its consumer then never reads. It returns OFFSET_NOT_AVAILABLE and NOT_LEADER_OR_FOLLOWER of a
// ListOffsets to the program.
const (
	coordinatorUnconfirmed = kafka.CoordinatorLoadInProgress
	offsetsUnconfirmed     = kafka.LeaderNotAvailable
)

// subject lists the partitions whose state a request asks for.
type subject[P wire.Message] = func(*call, P) []kafka.TopicPartition

// held returns the handler for f, a function that reports the state of the partitions which about lists. With a lease, the handler wrap(f)
// runs at once. Without one, the request first waits for the confirmation of those leaderships.
func held[M any, P interface {
	*M
	wire.Message
}](wrap func(func(*call, P) wire.Message) handler, f func(*call, P) wire.Message, about subject[P]) handler {
	return hold(f, about, func(confirmed replica.Confirmation) handler {
		return wrap(func(c *call, request P) wire.Message {
			c.confirmed = confirmed
			return f(c, request)
		})
	})
}

// heldDeferred is like held, for a function that responds asynchronously.
func heldDeferred[M any, P interface {
	*M
	wire.Message
}](f func(*call, P, func(wire.Message)), about subject[P]) handler {
	wait := func(c *call, request P) wire.Message {
		responded := make(chan wire.Message, 1)
		f(c, request, func(response wire.Message) { responded <- response })
		return <-responded
	}
	return hold(wait, about, func(confirmed replica.Confirmation) handler {
		return deferred(func(c *call, request P, respond func(wire.Message)) {
			c.confirmed = confirmed
			f(c, request, respond)
		})
	})
}

// hold returns a handler that runs the handler of leased if the broker has a lease. Otherwise it confirms the partitions' leaderships and
// then runs f.
func hold[M any, P interface {
	*M
	wire.Message
}](f func(*call, P) wire.Message, about subject[P], leased func(replica.Confirmation) handler) handler {
	later := blocking(func(c *call, request P) wire.Message {
		c.confirmed = c.t.o.Replicas.Confirm(c, about(c, request))
		c.image = c.t.o.Image()
		return f(c, request)
	})
	return func(t *Table, r *listener.Request) {
		if t.o.Replicas == nil {
			leased(replica.Confirmation{})(t, r)
		} else if confirmed, ok := t.o.Replicas.ConfirmByLease(); ok {
			leased(confirmed)(t, r)
		} else {
			later(t, r)
		}
	}
}

// offsets answers with what was confirmed for the request.
func (c *call) offsets() replica.OffsetHandler { return c.t.o.Replicas.WithConfirmation(c.confirmed) }

// checkCoordinator returns an error if this broker takes itself for the coordinator of a group while another may have taken over.
func (c *call) checkCoordinator(groupID string) error { return c.checkState(group.Topic, groupID) }

// checkState is checkCoordinator for a key in the topic of any coordinator.
func (c *call) checkState(topic, key string) error {
	t := c.image.Topic(topic)
	if t.NumPartitions() == 0 || c.t.o.Replicas == nil {
		return nil
	}
	partition := coordinator.PartitionOf(key, len(t.Partitions))
	if t.Partitions[partition].Leader != c.t.o.NodeID {
		return nil // the coordinator refuses
	}
	switch err := c.offsets().CheckLeader(topic, partition); {
	case err == nil:
		return nil
	case errors.Is(err, replica.ErrLeaderUnconfirmed):
		return coordinatorUnconfirmed
	}
	return kafka.NotCoordinator
}

// storing returns the partitions of a coordinator's topic that store the state of some keys.
func (c *call) storing(topic string, keys ...string) (all []kafka.TopicPartition) {
	if n := c.image.Topic(topic).NumPartitions(); n > 0 {
		for _, key := range keys {
			all = append(all, kafka.TopicPartition{Topic: topic, Partition: coordinator.PartitionOf(key, int(n))})
		}
	}
	return all
}

// What follows lists the partitions that each held request is about.

func aboutListOffsets(_ *call, r *wire.ListOffsetsRequest) (all []kafka.TopicPartition) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.Timestamp >= 0 || p.Timestamp == kafka.TimestampLatest || p.Timestamp == kafka.TimestampMax {
				all = append(all, kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex})
			}
		}
	}
	return all
}

func aboutOffsetForLeaderEpoch(_ *call, r *wire.OffsetForLeaderEpochRequest) (all []kafka.TopicPartition) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			all = append(all, kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition})
		}
	}
	return all
}

func aboutDeleteRecords(_ *call, r *wire.DeleteRecordsRequest) (all []kafka.TopicPartition) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			all = append(all, kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex})
		}
	}
	return all
}

func aboutOffsetFetch(c *call, r *wire.OffsetFetchRequest) (all []kafka.TopicPartition) {
	if c.version() < 8 {
		return c.storing(group.Topic, r.GroupID)
	}
	for _, g := range r.Groups {
		all = append(all, c.storing(group.Topic, g.GroupID)...)
	}
	return all
}

func aboutDescribeShareGroupOffsets(c *call, r *wire.DescribeShareGroupOffsetsRequest) (all []kafka.TopicPartition) {
	for _, g := range r.Groups {
		all = append(all, c.storing(group.Topic, g.GroupID)...)
	}
	return all
}

func aboutOffsetDelete(c *call, r *wire.OffsetDeleteRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.GroupID)
}

func aboutDeleteGroups(c *call, r *wire.DeleteGroupsRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.GroupsNames...)
}

func aboutDescribeGroups(c *call, r *wire.DescribeGroupsRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.Groups...)
}

func aboutConsumerGroupDescribe(c *call, r *wire.ConsumerGroupDescribeRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.GroupIDs...)
}

func aboutShareGroupDescribe(c *call, r *wire.ShareGroupDescribeRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.GroupIDs...)
}

func aboutStreamsGroupDescribe(c *call, r *wire.StreamsGroupDescribeRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.GroupIDs...)
}

func aboutAlterShareGroupOffsets(c *call, r *wire.AlterShareGroupOffsetsRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.GroupID)
}

func aboutDeleteShareGroupOffsets(c *call, r *wire.DeleteShareGroupOffsetsRequest) []kafka.TopicPartition {
	return c.storing(group.Topic, r.GroupID)
}

func aboutDescribeTransactions(c *call, r *wire.DescribeTransactionsRequest) []kafka.TopicPartition {
	return c.storing(txn.Topic, r.TransactionalIDs...)
}
