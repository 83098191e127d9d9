package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// DescribeQuorum, versions 0 to 2 (KIP-836): the voters of the metadata log and their offsets. The only partition is __cluster_metadata-0, and
// a request that names more gets an empty response, as from Kafka. Only the leader knows the offsets of the others, so a broker asks it, and
// answers from its own state if the leader does not respond.
func describeQuorumByLeader(c *call, request *wire.DescribeQuorumRequest) wire.Message {
	if c.t.o.SendToController != nil && c.allowed(OpDescribe, ResCluster, clusterName) {
		if leader, _ := c.t.o.Quorum.Leader(); leader >= 0 && leader != c.t.o.NodeID {
			if response, err := c.t.o.SendToController(c, leader, request); err == nil {
				return response
			}
		}
	}
	return describeQuorum(c, request)
}

func describeQuorum(c *call, request *wire.DescribeQuorumRequest) wire.Message {
	response := wire.NewDescribeQuorumResponse()
	response.ErrorMessage = new(string)
	if !c.allowed(OpDescribe, ResCluster, clusterName) {
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		return response
	}
	alone := len(request.Topics) == 1 && request.Topics[0].TopicName == kafka.MetadataTopic && len(request.Topics[0].Partitions) == 1 && request.Topics[0].Partitions[0].PartitionIndex == 0
	for _, t := range request.Topics {
		topic := wire.DescribeQuorumResponseTopics{TopicName: t.TopicName}
		for _, p := range t.Partitions {
			one := wire.DescribeQuorumResponsePartitions{PartitionIndex: p.PartitionIndex}
			if !alone || c.t.o.Quorum == nil {
				err := kafka.UnknownTopicOrPartition.Errorf("%s-%d is not the metadata partition, or is not the only partition in the "+
					"request", t.TopicName, p.PartitionIndex)
				one.ErrorCode, one.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
			} else {
				one.ErrorMessage = new(string)
				describeMetadataPartition(c.t.o.Quorum.Describe(), &one)
			}
			topic.Partitions = append(topic.Partitions, one)
		}
		response.Topics = append(response.Topics, topic)
	}
	if !alone {
		return response
	}
	if c.t.o.Quorum == nil {
		response.Nodes = []wire.DescribeQuorumResponseNodes{{NodeID: c.t.o.NodeID}}
		return response
	}
	for _, v := range c.t.o.Quorum.Describe().Voters {
		node := wire.DescribeQuorumResponseNodes{NodeID: v.ID}
		for _, e := range c.endpointsOf(v.ID) {
			node.Listeners = append(node.Listeners, wire.DescribeQuorumResponseListeners{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		response.Nodes = append(response.Nodes, node)
	}
	return response
}

func describeMetadataPartition(s quorum.Status, to *wire.DescribeQuorumResponsePartitions) {
	to.LeaderID, to.LeaderEpoch, to.HighWatermark = s.Leader, s.Epoch, s.HighWatermark
	for _, r := range s.Voters {
		to.CurrentVoters = append(to.CurrentVoters, wire.DescribeQuorumResponseCurrentVoters{ReplicaID: r.ID, ReplicaDirectoryID: r.DirectoryID, LogEndOffset: r.EndOffset,
			LastFetchTimestamp: r.LastFetchMs, LastCaughtUpTimestamp: r.LastCaughtUpMs})
	}
	for _, r := range s.Observers {
		to.Observers = append(to.Observers, wire.DescribeQuorumResponseObservers{ReplicaID: r.ID, ReplicaDirectoryID: r.DirectoryID, LogEndOffset: r.EndOffset,
			LastFetchTimestamp: r.LastFetchMs, LastCaughtUpTimestamp: r.LastCaughtUpMs})
	}
}
