package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// WriteTxnMarkers, versions 0 to 2: end transactions in partitions that this node leads. It comes from their coordinators, or from an
// operator's tool that aborts a hanging transaction (KIP-664).
func writeTxnMarkers(c *call, request *wire.WriteTxnMarkersRequest, respond func(wire.Message)) {
	response := wire.NewWriteTxnMarkersResponse()
	allowed := c.allowed(OpAlter, ResCluster, clusterName) || c.allowed(OpClusterAction, ResCluster, clusterName)
	gather(request.Markers, func(m wire.WriteTxnMarkersRequestMarkers, respond func(wire.WriteTxnMarkersResponseMarkers)) {
		var there []kafka.TopicPartition
		nobody := m.ProducerID < 0 || m.ProducerEpoch < 0
		for _, t := range m.Topics {
			for _, p := range t.PartitionIndexes {
				if tp := (kafka.TopicPartition{Topic: t.Name, Partition: p}); allowed && !nobody && c.hosts(tp) {
					there = append(there, tp)
				}
			}
		}
		arrived := func(errs []error) {
			result := wire.WriteTxnMarkersResponseMarkers{ProducerID: m.ProducerID}
			for _, t := range m.Topics {
				topic := wire.WriteTxnMarkersResponseTopics{Name: t.Name}
				for _, p := range t.PartitionIndexes {
					one := wire.WriteTxnMarkersResponsePartitions{PartitionIndex: p, ErrorCode: kafka.UnknownTopicOrPartition}
					switch {
					case !allowed:
						one.ErrorCode = kafka.ClusterAuthorizationFailed
					case nobody:
						one.ErrorCode = kafka.InvalidProducerEpoch
					case len(there) > 0 && there[0] == (kafka.TopicPartition{Topic: t.Name, Partition: p}):
						one.ErrorCode = kafka.CodeOf(errs[0])
						there, errs = there[1:], errs[1:]
					}
					topic.Partitions = append(topic.Partitions, one)
				}
				result.Topics = append(result.Topics, topic)
			}
			respond(result)
		}
		if len(there) == 0 {
			arrived(nil)
			return
		}
		c.t.o.Transactions.WriteMarkerHere(txn.Marker{TransactionVersion: m.TransactionVersion, Marker: record.Marker{
			ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, Commit: m.TransactionResult, CoordinatorEpoch: m.CoordinatorEpoch,
		}}, there, arrived)
	}, func(results []wire.WriteTxnMarkersResponseMarkers) {
		response.Markers = results
		respond(response)
	})
}

// hosts reports whether this node has a replica of the partition. Leadership is checked when the marker is written.
func (c *call) hosts(tp kafka.TopicPartition) bool {
	p := c.image.Topic(tp.Topic).Partition(tp.Partition)
	if p == nil {
		return false
	}
	for _, replica := range p.Replicas {
		if replica == c.t.o.NodeID {
			return true
		}
	}
	return false
}
