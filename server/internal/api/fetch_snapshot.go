package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// FetchSnapshot, versions 0 to 1 (KIP-630): a piece of a snapshot of the metadata, for a node whose log ends before ours begins.

// snapshotPiece bounds what one response carries.
const snapshotPiece = 1 << 20

func fetchSnapshot(c *call, request *wire.FetchSnapshotRequest) wire.Message {
	response := wire.NewFetchSnapshotResponse()
	if !c.allowed(OpClusterAction, ResCluster, clusterName) {
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		return response
	}
	if request.ClusterID != nil && *request.ClusterID != c.t.o.ClusterID {
		response.ErrorCode = kafka.InconsistentClusterID
		return response
	}
	for _, t := range request.Topics {
		topic := wire.FetchSnapshotResponseTopics{Name: t.Name}
		for _, p := range t.Partitions {
			one := wire.FetchSnapshotResponsePartitions{Index: p.Partition, Position: p.Position}
			one.SnapshotID.EndOffset, one.SnapshotID.Epoch = p.SnapshotID.EndOffset, p.SnapshotID.Epoch
			one.CurrentLeader.LeaderID, one.CurrentLeader.LeaderEpoch = c.t.o.Quorum.Leader()
			if t.Name != kafka.MetadataTopic || p.Partition != 0 {
				one.ErrorCode = kafka.UnknownTopicOrPartition
			} else {
				limit := min(int(request.MaxBytes), snapshotPiece)
				bytes, size, err := c.t.o.Quorum.ReadSnapshot(quorum.SnapshotOf(p.SnapshotID.EndOffset, p.SnapshotID.Epoch), p.Position, limit)
				one.UnalignedRecords, one.Size, one.ErrorCode = bytes, size, kafka.CodeOf(err)
				one.RaftIndex = int64(c.t.o.Quorum.IndexOf(quorum.SnapshotOf(p.SnapshotID.EndOffset, p.SnapshotID.Epoch)))
			}
			topic.Partitions = append(topic.Partitions, one)
			if len(one.UnalignedRecords) > 0 {
				request.MaxBytes = 0 // one piece is enough, whatever else is asked for
			}
		}
		response.Topics = append(response.Topics, topic)
	}
	return response
}
