package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// AddOffsetsToTxn, versions 0 to 4: a producer is about to commit offsets of a group in its transaction, which the group's
// partition of __consumer_offsets belongs to from then on.
func addOffsetsToTxn(c *call, request *wire.AddOffsetsToTxnRequest, respond func(wire.Message)) {
	finish := func(err error) {
		response := wire.NewAddOffsetsToTxnResponse()
		response.ErrorCode = c.knowsFenced(2, err)
		respond(response)
	}
	offsets := c.image.Topic(group.Topic)
	switch {
	case !c.allowed(OpWrite, ResTxnID, request.TransactionalID):
		finish(kafka.TransactionalIDAuthorizationFailed)
	case !c.allowed(OpRead, ResGroup, request.GroupID):
		finish(kafka.GroupAuthorizationFailed)
	case request.TransactionalID == "":
		finish(kafka.InvalidRequest)
	case offsets == nil || len(offsets.Partitions) == 0: // the producer finds the group's coordinator first, which creates it
		c.t.createInternal(c.image, c.caller(), groupTopic)
		finish(kafka.CoordinatorNotAvailable)
	default:
		partition := kafka.TopicPartition{Topic: group.Topic, Partition: group.PartitionOf(request.GroupID, len(offsets.Partitions))}
		c.t.o.Txns.AddPartitions(request.TransactionalID, txn.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch},
			[]kafka.TopicPartition{partition}, 0, finish)
	}
}
