package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// FindCoordinator, versions 0 to 6: which broker coordinates a group, a transactional id or, from version 6 on, the state of a share
// partition (KIP-932); several at once from version 4 on (KIP-699). The topic that they are stored in is created when the first client
// asks. Until then the response is COORDINATOR_NOT_AVAILABLE, and the client asks again.

// The types of keys.
const (
	keyGroup       int8 = 0
	keyTransaction int8 = 1
	keyShare       int8 = 2
)

func findCoordinator(c *call, request *wire.FindCoordinatorRequest) wire.Message {
	response := wire.NewFindCoordinatorResponse()
	if c.version() < 4 {
		one := c.coordinatorOf(request.KeyType, request.Key)
		response.NodeID, response.Host, response.Port, response.ErrorCode = one.NodeID, one.Host, one.Port, one.ErrorCode
		message := one.ErrorCode.String()
		if *one.ErrorMessage != "" {
			message = *one.ErrorMessage
		}
		response.ErrorMessage = &message
		return response
	}
	for _, key := range request.CoordinatorKeys {
		response.Coordinators = append(response.Coordinators, c.coordinatorOf(request.KeyType, key))
	}
	return response
}

func (c *call) coordinatorOf(keyType int8, key string) wire.FindCoordinatorResponseCoordinators {
	none := ""
	one := wire.FindCoordinatorResponseCoordinators{Key: key, NodeID: kafka.NoNode, Port: -1, ErrorMessage: &none}
	refuse := func(err error) wire.FindCoordinatorResponseCoordinators {
		if message := kafka.MessageOf(err); message != nil {
			one.ErrorMessage = message
		}
		one.ErrorCode = kafka.CodeOf(err)
		return one
	}
	in := groupTopic
	switch keyType {
	case keyGroup:
		if !c.allowed(OpDescribe, ResGroup, key) {
			return refuse(kafka.GroupAuthorizationFailed)
		}
	case keyTransaction:
		if !c.allowed(OpDescribe, ResTxnID, key) {
			return refuse(kafka.TransactionalIDAuthorizationFailed)
		}
		in = transactionTopic
	case keyShare:
		if c.version() < 6 {
			return refuse(kafka.InvalidRequest)
		}
		if !c.allowed(OpClusterAction, ResCluster, clusterName) {
			return refuse(kafka.ClusterAuthorizationFailed)
		}
		k, err := share.ParseKey(key)
		if err != nil {
			return refuse(kafka.InvalidRequest) // without a message, as in Kafka
		}
		in, key = shareStateTopic, k.String()
	default:
		return refuse(kafka.InvalidRequest.Errorf("%d is not a type of keys that have a coordinator: 0 is groups, 1 transactions, 2 share partitions", keyType))
	}
	one.ErrorCode = kafka.CoordinatorNotAvailable
	if c.t.standing() != replication.Serving {
		return one
	}
	t := c.image.Topic(in.name)
	if t == nil || len(t.Partitions) == 0 {
		c.t.createInternal(c.image, c.caller(), in)
		return one
	}
	leader := c.image.Broker(t.Partitions[coordinator.PartitionOf(key, len(t.Partitions))].Leader)
	if leader == nil || leader.Fenced {
		return one
	}
	if host, port, ok := c.endpoint(leader); ok {
		one.NodeID, one.Host, one.Port, one.ErrorCode = leader.ID, host, port, kafka.None
	}
	return one
}
