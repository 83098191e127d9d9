package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// TxnOffsetCommit, versions 0 to 6: commit a group's offsets as part of a producer's transaction (KIP-447). Topics are identified by id
// from version 6 on. Partitions that do not exist are refused here, and the coordinator handles everything else.
//
// Verifying the transaction may return errors that older producers do not know (left), which are replaced (right):
//
//	PRODUCER_FENCED          INVALID_PRODUCER_EPOCH
//	TRANSACTION_ABORTABLE    INVALID_TXN_STATE                below version 4
//	COORDINATOR_LOAD…        COORDINATOR_NOT_AVAILABLE        below version 2
//
// It may also return errors that concern the transaction coordinator, not the group coordinator:
//
//	NETWORK_EXCEPTION        COORDINATOR_LOAD…
//	UNKNOWN_TOPIC_OR_PARTITION, REQUEST_TIMED_OUT             COORDINATOR_NOT_AVAILABLE
func txnOffsetCommit(c *call, request *wire.TxnOffsetCommitRequest, respond func(wire.Message)) {
	builder := newTxnCommitResponseBuilder()
	refuseAll := func(topics []wire.TxnOffsetCommitRequestTopics, code kafka.ErrorCode) {
		builder.refuse(topics, code)
		respond(builder.message())
	}
	switch {
	case !c.allowed(OpWrite, ResTxnID, request.TransactionalID):
		refuseAll(request.Topics, kafka.TransactionalIDAuthorizationFailed)
		return
	case !c.allowed(OpRead, ResGroup, request.GroupID):
		refuseAll(request.Topics, kafka.GroupAuthorizationFailed)
		return
	}
	var good []wire.TxnOffsetCommitRequestTopics
	for _, t := range request.Topics {
		there, code := c.committable(&t)
		if code != kafka.None {
			builder.refuse([]wire.TxnOffsetCommitRequestTopics{t}, code)
			continue
		}
		known, missing := t, t
		known.Partitions, missing.Partitions = nil, nil
		for _, p := range t.Partitions {
			if there.Partition(p.PartitionIndex) == nil {
				missing.Partitions = append(missing.Partitions, p)
			} else {
				known.Partitions = append(known.Partitions, p)
			}
		}
		if len(missing.Partitions) > 0 {
			builder.refuse([]wire.TxnOffsetCommitRequestTopics{missing}, kafka.UnknownTopicOrPartition)
		}
		if len(known.Partitions) > 0 {
			good = append(good, known)
		}
	}
	if len(good) == 0 {
		respond(builder.message())
		return
	}
	request.Topics = good
	c.t.o.Groups.TxnOffsetCommit(request, c.version(), func(committed *wire.TxnOffsetCommitResponse, err error) {
		if err != nil {
			refuseAll(good, c.txnCommitCode(err))
			return
		}
		for _, t := range committed.Topics {
			builder.add(t)
		}
		respond(builder.message())
	})
}

// committable finds the topic of a commit, and gives it both name and id.
func (c *call) committable(t *wire.TxnOffsetCommitRequestTopics) (*metadata.Topic, kafka.ErrorCode) {
	known := c.image.Topic(t.Name)
	if c.version() >= 6 {
		if known = c.image.TopicByID(t.TopicID); known == nil {
			return nil, kafka.UnknownTopicID
		}
		t.Name = known.Name
	}
	switch {
	case !c.allowed(OpRead, ResTopic, t.Name):
		return nil, kafka.TopicAuthorizationFailed
	case known == nil:
		return nil, kafka.UnknownTopicOrPartition
	}
	t.TopicID = known.ID
	return known, kafka.None
}

func (c *call) txnCommitCode(err error) kafka.ErrorCode {
	code := kafka.CodeOf(err)
	if code == kafka.NetworkException { // the producer tries again, and does not look for another coordinator
		code = kafka.CoordinatorLoadInProgress
	}
	switch {
	case code == kafka.ProducerFenced:
		return kafka.InvalidProducerEpoch
	case code == kafka.TransactionAbortable && c.version() < 4:
		return kafka.InvalidTxnState
	case code == kafka.CoordinatorLoadInProgress && c.version() < 2:
		return kafka.CoordinatorNotAvailable
	case code == kafka.UnknownTopicOrPartition, code == kafka.RequestTimedOut:
		return kafka.CoordinatorNotAvailable
	default:
		return code
	}
}

// txnCommitResponseBuilder is the response to a TxnOffsetCommit while it is made: each topic with all its partitions.
type txnCommitResponseBuilder struct {
	merged[commitTopic, wire.TxnOffsetCommitResponseTopics]
}

func newTxnCommitResponseBuilder() *txnCommitResponseBuilder {
	a := &txnCommitResponseBuilder{}
	a.key = func(t *wire.TxnOffsetCommitResponseTopics) commitTopic { return commitTopic{t.TopicID, t.Name} }
	return a
}

func (a *txnCommitResponseBuilder) add(t wire.TxnOffsetCommitResponseTopics) {
	to := a.of(commitTopic{t.TopicID, t.Name}, wire.TxnOffsetCommitResponseTopics{TopicID: t.TopicID, Name: t.Name})
	to.Partitions = append(to.Partitions, t.Partitions...)
}

// refuse adds an error for every partition of topics.
func (a *txnCommitResponseBuilder) refuse(topics []wire.TxnOffsetCommitRequestTopics, code kafka.ErrorCode) {
	for _, t := range topics {
		one := wire.TxnOffsetCommitResponseTopics{TopicID: t.TopicID, Name: t.Name}
		for _, p := range t.Partitions {
			one.Partitions = append(one.Partitions, wire.TxnOffsetCommitResponsePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: code})
		}
		a.add(one)
	}
}

func (a *txnCommitResponseBuilder) message() wire.Message {
	response := wire.NewTxnOffsetCommitResponse()
	response.Topics = a.list
	return response
}
