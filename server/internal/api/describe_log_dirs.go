package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// DescribeLogDirs, versions 0 to 5: the log directories of this broker with the sizes of their replicas. A null list of topics means all.
// Total and usable bytes are included from version 4 on (KIP-827). Private tagged fields say how far a log is compacted, how far a copy has
// come, what object storage lacks, and on request the read and write rates. Other clients than Millrace's get these fields only if they ask
// for the rates.
func describeLogDirs(c *call, request *wire.DescribeLogDirsRequest) wire.Message {
	// The coordinator of a link asks as a node, about the partitions that it names.
	ofLink := request.Topics != nil && c.image.Feature(metadata.MillraceFeature) > 0 && c.shows(OpClusterAction, ResCluster, clusterName)
	if !ofLink && !c.allowed(OpDescribe, ResCluster, clusterName) {
		return &wire.DescribeLogDirsResponse{ErrorCode: kafka.ClusterAuthorizationFailed}
	}
	if !request.Rates && !c.ownClient() {
		return withoutPrivateTags(LogDirs(c.t.o.Replicas, request))
	}
	response := LogDirs(c.t.o.Replicas, request)
	for tp, h := range c.t.o.Replicas.TierHoles() {
		hole := wire.DescribeLogDirsResponseTierHoles{Topic: tp.Topic, Partition: tp.Partition, From: h.From, To: h.To}
		response.TierHoles = append(response.TierHoles, hole)
	}
	return response
}

// withoutPrivateTags keeps only Kafka's fields of each partition.
func withoutPrivateTags(response *wire.DescribeLogDirsResponse) *wire.DescribeLogDirsResponse {
	for _, dir := range response.Results {
		for _, t := range dir.Topics {
			for i, p := range t.Partitions {
				plain := wire.NewDescribeLogDirsResponsePartitions()
				plain.PartitionIndex, plain.PartitionSize, plain.OffsetLag, plain.IsFutureKey = p.PartitionIndex, p.PartitionSize, p.OffsetLag, p.IsFutureKey
				t.Partitions[i] = plain
			}
		}
	}
	return response
}

// LogDirs answers DescribeLogDirs for a caller that may ask.
func LogDirs(replicas *replica.Manager, request *wire.DescribeLogDirsRequest) *wire.DescribeLogDirsResponse {
	response := wire.NewDescribeLogDirsResponse()
	wanted := func(string, int32) bool { return true }
	if request.Topics != nil {
		requested := make(map[kafka.TopicPartition]bool)
		for _, t := range request.Topics {
			for _, p := range t.Partitions {
				requested[kafka.TopicPartition{Topic: t.Topic, Partition: p}] = true
			}
		}
		wanted = func(topic string, partition int32) bool {
			return requested[kafka.TopicPartition{Topic: topic, Partition: partition}]
		}
	}
	if request.Rates {
		replicas.MeasureTraffic()
	}
	for _, dir := range replicas.DescribeLogDirs(wanted) {
		result := wire.NewDescribeLogDirsResponseResults()
		result.LogDir, result.TotalBytes, result.UsableBytes, result.IsCordoned = dir.Dir.Path, dir.TotalBytes, dir.UsableBytes, dir.Cordoned
		if dir.Err != nil {
			result.ErrorCode = kafka.CodeOf(dir.Err)
		}
		indexes := make(map[string]int)
		for _, r := range dir.Replicas {
			index, known := indexes[r.Topic]
			if !known {
				index = len(result.Topics)
				indexes[r.Topic] = index
				result.Topics = append(result.Topics, wire.DescribeLogDirsResponseTopics{Name: r.Topic})
			}
			t := &result.Topics[index]
			one := wire.NewDescribeLogDirsResponsePartitions()
			one.PartitionIndex, one.PartitionSize, one.OffsetLag, one.IsFutureKey = r.Partition, r.Size, r.OffsetLag, r.Future
			if made := r.Compaction; made != nil {
				one.Uncompacted, one.CompactedFor, one.Compacting, one.Uncompactable = made.Uncompacted, made.For, made.Percent, made.Failed
			}
			if s := r.Link; s != nil {
				one.Link = &wire.DescribeLogDirsResponseLink{Name: s.Link, State: int8(s.State), Stop: int8(s.Cause), Reason: s.Reason, SourceEnd: s.SourceEnd,
					HighWatermark: s.High, BehindMs: s.BehindFor.Milliseconds(), HeardMs: -1, Missed: s.Missed, Cut: s.RequiredLimit}
				if s.Heard >= 0 {
					one.Link.HeardMs = s.Heard.Milliseconds()
				}
			}
			if request.Rates {
				one.Written, one.Read = int64(r.Written), int64(r.Read)
				one.Tiered = replicas.TieredSize(r.Topic, r.Partition)
			}
			t.Partitions = append(t.Partitions, one)
		}
		response.Results = append(response.Results, result)
	}
	return response
}
