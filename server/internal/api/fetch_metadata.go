package api

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// Fetch on a controller's listener, versions 4 to 18: the committed metadata (KIP-595), for nodes without a vote. Only the leader answers with
// records; the others name the leader. There are no sessions, and the only partition is __cluster_metadata-0.
func fetchMetadata(c *call, request *wire.FetchRequest) wire.Message {
	response := wire.NewFetchResponse()
	switch {
	case c.version() < wire.KeyFetch.Baseline():
		return nil
	case !c.allowed(OpClusterAction, ResCluster, clusterName):
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		return response
	case request.ClusterID != nil && *request.ClusterID != c.t.o.ClusterID:
		response.ErrorCode = kafka.InconsistentClusterID
		return response
	case len(request.Topics) != 1 || len(request.Topics[0].Partitions) != 1:
		response.ErrorCode = kafka.InvalidRequest
		return response
	}
	topic := request.Topics[0]
	p := topic.Partitions[0]
	result := wire.NewFetchResponsePartitions()
	result.PartitionIndex, result.HighWatermark = p.Partition, -1
	named := c.version() >= 13 && topic.TopicID == kafka.MetadataTopicID || c.version() < 13 && topic.Topic == kafka.MetadataTopic
	if !named || p.Partition != 0 {
		result.ErrorCode = kafka.UnknownTopicOrPartition
		if c.version() >= 13 {
			result.ErrorCode = kafka.UnknownTopicID
		}
	} else {
		node := request.ReplicaID
		if c.version() >= 15 {
			node = request.ReplicaState.ReplicaID
		}
		got, err := c.t.o.Quorum.Fetch(c, quorum.Fetch{Node: node, Directory: p.ReplicaDirectoryID, Offset: p.FetchOffset, LastEpoch: p.LastFetchedEpoch,
			History: request.HistoryID, LastTimestamp: request.LastTimestamp,
			MaxBytes: int(min(request.MaxBytes, p.PartitionMaxBytes)), Wait: time.Duration(max(request.MaxWaitMs, 0)) * time.Millisecond})
		result.ErrorCode, response.HistoryID = kafka.CodeOf(err), got.History
		result.CurrentLeader.LeaderID, result.CurrentLeader.LeaderEpoch = got.Leader.Node, got.Leader.Epoch
		response.NodeEndpoints = c.controllerAt(got.Leader.Node)
		if err == nil {
			result.HighWatermark, result.LastStableOffset = got.HighWatermark, got.HighWatermark
			result.LogStartOffset, result.Records = got.StartOffset, got.Records
			if got.Snapshot != nil {
				result.SnapshotID.EndOffset, result.SnapshotID.Epoch = got.Snapshot.End(), got.Snapshot.Epoch()
			}
			if got.Diverging != nil {
				result.DivergingEpoch.EndOffset, result.DivergingEpoch.Epoch = got.Diverging.End(), got.Diverging.Epoch()
			}
		}
	}
	response.Responses = []wire.FetchResponseResponses{{TopicID: topic.TopicID, Topic: topic.Topic, Partitions: []wire.FetchResponsePartitions{result}}}
	return response
}

// controllerAt says where a controller listens, for callers of this listener.
func (c *call) controllerAt(node int32) []wire.FetchResponseNodeEndpoints {
	for _, e := range c.endpointsOf(node) {
		if e.Name == c.Conn.Listener {
			return []wire.FetchResponseNodeEndpoints{{NodeID: node, Host: e.Host, Port: int32(e.Port)}}
		}
	}
	return nil
}
