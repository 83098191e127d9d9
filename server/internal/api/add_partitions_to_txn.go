package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// AddPartitionsToTxn, versions 0 to 5: partitions that a producer is about to write to in its transaction. Up to version 3 from
// producers, for one transaction; from version 4 on from other brokers, for several, and some only to confirm that the
// partitions belong to it (KIP-890). One partition that is refused refuses all of its transaction: the others are
// OPERATION_NOT_ATTEMPTED.
func addPartitionsToTxn(c *call, request *wire.AddPartitionsToTxnRequest, respond func(wire.Message)) {
	response := wire.NewAddPartitionsToTxnResponse()
	if c.version() < 4 {
		one := wire.AddPartitionsToTxnRequestTransactions{TransactionalID: request.V3AndBelowTransactionalID, ProducerID: request.V3AndBelowProducerID, ProducerEpoch: request.V3AndBelowProducerEpoch}
		for _, t := range request.V3AndBelowTopics {
			one.Topics = append(one.Topics, wire.AddPartitionsToTxnRequestTopics(t))
		}
		c.addPartitions(&one, func(result wire.AddPartitionsToTxnResponseResultsByTransaction) {
			for _, t := range result.TopicResults {
				topic := wire.AddPartitionsToTxnResponseResultsByTopicV3AndBelow{Name: t.Name}
				for _, p := range t.ResultsByPartition {
					topic.ResultsByPartition = append(topic.ResultsByPartition, wire.AddPartitionsToTxnResponseResultsByTopicV3AndBelowResultsByPartition(p))
				}
				response.ResultsByTopicV3AndBelow = append(response.ResultsByTopicV3AndBelow, topic)
			}
			respond(response)
		})
		return
	}
	if !c.allowed(OpClusterAction, ResCluster, clusterName) {
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		respond(response)
		return
	}
	gather(request.Transactions, func(one wire.AddPartitionsToTxnRequestTransactions, respond func(wire.AddPartitionsToTxnResponseResultsByTransaction)) {
		c.addPartitions(&one, respond)
	}, func(results []wire.AddPartitionsToTxnResponseResultsByTransaction) {
		response.ResultsByTransaction = results
		respond(response)
	})
}

// addPartitions handles one transaction of the request.
func (c *call) addPartitions(one *wire.AddPartitionsToTxnRequestTransactions, done func(wire.AddPartitionsToTxnResponseResultsByTransaction)) {
	var partitions []kafka.TopicPartition
	for _, t := range one.Topics {
		for _, p := range t.Partitions {
			partitions = append(partitions, kafka.TopicPartition{Topic: t.Name, Partition: p})
		}
	}
	respond := func(errs []error) {
		result, next := wire.AddPartitionsToTxnResponseResultsByTransaction{TransactionalID: one.TransactionalID}, 0
		for _, t := range one.Topics {
			topic := wire.AddPartitionsToTxnResponseTopicResults{Name: t.Name}
			for _, p := range t.Partitions {
				topic.ResultsByPartition = append(topic.ResultsByPartition, wire.AddPartitionsToTxnResponseTopicResultsResultsByPartition{PartitionIndex: p, PartitionErrorCode: c.knowsFenced(2, errs[next])})
				next++
			}
			result.TopicResults = append(result.TopicResults, topic)
		}
		done(result)
	}
	all := func(err error) { respond(slices.Repeat([]error{err}, len(partitions))) }
	client := c.version() < 4
	if client && !c.allowed(OpWrite, ResTxnID, one.TransactionalID) {
		all(kafka.TransactionalIDAuthorizationFailed)
		return
	}
	errs, refused := make([]error, len(partitions)), false
	for i, tp := range partitions {
		switch {
		case client && (kafka.IsInternalTopic(tp.Topic) || !c.allowed(OpWrite, ResTopic, tp.Topic)):
			errs[i] = kafka.TopicAuthorizationFailed
		case c.image.Topic(tp.Topic).Partition(tp.Partition) == nil:
			errs[i] = kafka.UnknownTopicOrPartition
		}
		refused = refused || errs[i] != nil
	}
	var linked error
	if client && !refused {
		linked = c.refuseJoining(partitions)
	}
	p := txn.Producer{ID: one.ProducerID, Epoch: one.ProducerEpoch}
	switch {
	case refused:
		for i := range errs {
			if errs[i] == nil {
				errs[i] = kafka.OperationNotAttempted
			}
		}
		respond(errs)
	case one.TransactionalID == "":
		all(kafka.InvalidRequest)
	case linked != nil:
		all(linked)
	case one.VerifyOnly:
		c.t.o.Txns.Verify(one.TransactionalID, p, partitions, func(errs []error, err error) {
			if err != nil {
				all(err)
				return
			}
			respond(errs)
		})
	default:
		version := int16(0)
		if !client {
			version = 2
		}
		c.t.o.Txns.AddPartitions(one.TransactionalID, p, partitions, version, all)
	}
}
