package api

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// ListOffsets, versions 0 to 11. Negative timestamps are special, each from some version on: -1 latest, -2 earliest, -3 the largest timestamp
// (7), -4 earliest local (8), -5 latest tiered (9), -6 earliest that waits to be tiered (11). Any other, or one that the version lacks, is
// UNSUPPORTED_VERSION. A partition that appears twice in a request gets INVALID_REQUEST, once. Clients below version 5 do not know
// OFFSET_NOT_AVAILABLE, and get LEADER_NOT_AVAILABLE.
//
// A request with private tags is that of a node. It needs CLUSTER_ACTION instead of DESCRIBE on its topics (list_offsets_timestamps.go).

// timestampSince has the first request version that supports each special timestamp.
var timestampSince = map[int64]int16{
	kafka.TimestampLatest: 0, kafka.TimestampEarliest: 0, kafka.TimestampMax: 7, kafka.TimestampEarliestLocal: 8,
	kafka.TimestampLatestTiered: 9, kafka.TimestampEarliestPendingUpload: 11,
}

func listOffsets(c *call, request *wire.ListOffsetsRequest) wire.Message {
	times, fromNode := make(map[kafka.TopicPartition]int), request.FromNode
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			times[kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}]++
			fromNode = fromNode || len(p.TimestampsAt) > 0
		}
	}
	if c.t.o.Replicas.Tiered() {
		ctx, cancel := c.t.o.Replicas.SearchContext(c.Context)
		defer cancel()
		c.Context = ctx
	}
	if request.IsolationLevel < 0 || request.IsolationLevel > 1 {
		return refuseAllOffsets(request, kafka.UnknownServerError) // Kafka's answer to a level that it has no name for
	}
	if fromNode && !c.allowed(OpClusterAction, ResCluster, clusterName) {
		return refuseAllOffsets(request, kafka.ClusterAuthorizationFailed)
	}
	response := wire.NewListOffsetsResponse()
	var searches []func()           // by time, which may wait for object storage
	indexes := make(map[string]int) // in the response, where each permitted topic appears once
	for _, t := range request.Topics {
		if !fromNode && !c.allowed(OpDescribe, ResTopic, t.Name) {
			response.Topics = append(response.Topics, refuseOffsets(&t, kafka.TopicAuthorizationFailed))
			continue
		}
		for _, p := range t.Partitions {
			tp := kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}
			if times[tp] == 0 {
				continue // the response has its error already
			}
			index, known := indexes[t.Name]
			if !known {
				index = len(response.Topics)
				indexes[t.Name] = index
				response.Topics = append(response.Topics, wire.ListOffsetsResponseTopics{Name: t.Name})
			}
			to := &response.Topics[index]
			if times[tp] == 1 && (p.Timestamp >= 0 || p.Timestamp == kafka.TimestampMax) {
				at, query := len(to.Partitions), p
				to.Partitions = append(to.Partitions, wire.ListOffsetsResponsePartitions{})
				searches = append(searches, func() { response.Topics[index].Partitions[at] = c.listOffset(request, tp.Topic, &query, false) })
			} else {
				to.Partitions = append(to.Partitions, c.listOffset(request, t.Name, &p, times[tp] > 1))
			}
			times[tp] = 0
		}
	}
	runAll(searches, c.t.o.Replicas.MaxConcurrentSearches())
	if fromNode {
		addTimestamps(c.Context, request, response, c.t.o.Replicas.TimestampAt)
	}
	return response
}

// runAll runs jobs, up to limit at a time. A panic continues on the caller's goroutine, where it fails only the request.
func runAll(jobs []func(), limit int) {
	if min(limit, len(jobs)) <= 1 {
		for _, job := range jobs {
			job()
		}
		return
	}
	var (
		workers sync.WaitGroup
		taken   atomic.Int64
		failure atomic.Pointer[any]
	)
	for range min(limit, len(jobs)) {
		workers.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					failure.Store(&p)
				}
			}()
			for n := taken.Add(1); n <= int64(len(jobs)); n = taken.Add(1) {
				jobs[n-1]()
			}
		})
	}
	workers.Wait()
	if p := failure.Load(); p != nil {
		panic(*p)
	}
}

// listOffset answers for one partition.
func (c *call) listOffset(request *wire.ListOffsetsRequest, topic string, p *wire.ListOffsetsRequestPartitions, repeated bool) wire.ListOffsetsResponsePartitions {
	one := wire.NewListOffsetsResponsePartitions()
	one.PartitionIndex = p.PartitionIndex
	since, known := timestampSince[p.Timestamp]
	known = known || request.FromNode && p.Timestamp == replica.QueryLastReadableEnd
	switch {
	case repeated:
		one.ErrorCode = kafka.InvalidRequest
	case p.Timestamp < 0 && (!known || c.version() < since):
		one.ErrorCode = kafka.UnsupportedVersion
	case c.version() == 0:
		one.OldStyleOffsets, one.ErrorCode = c.oldStyleOffsets(request, topic, *p)
	default:
		return c.findOffset(request, topic, p)
	}
	return one
}

// findOffset asks the partition's replica.
func (c *call) findOffset(request *wire.ListOffsetsRequest, topic string,
	p *wire.ListOffsetsRequestPartitions) wire.ListOffsetsResponsePartitions {
	one := wire.ListOffsetsResponsePartitions{PartitionIndex: p.PartitionIndex}
	found, err := c.offsets().ListOffsets(replica.OffsetQuery{Topic: topic, Partition: p.PartitionIndex,
		CurrentLeaderEpoch: p.CurrentLeaderEpoch, Timestamp: p.Timestamp,
		ReplicaID: request.ReplicaID, Isolation: kafka.IsolationLevel(request.IsolationLevel), Context: c.Context})
	one.ErrorCode = c.t.code(err, "list offsets", topic, p.PartitionIndex)
	if errors.Is(err, replica.ErrLeaderUnconfirmed) {
		one.ErrorCode = offsetsUnconfirmed
	} else if one.ErrorCode == kafka.OffsetNotAvailable && c.version() < 5 {
		one.ErrorCode = kafka.LeaderNotAvailable
	}
	one.Offset, one.Timestamp, one.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	if err == nil && p.Timestamp == kafka.TimestampLatest {
		one.Offset = c.visibleEnd(request.ReplicaID, topic, p.PartitionIndex, found.Offset)
	}
	return one
}

// oldStyleOffsets answers version 0, which wants descending offsets from which a consumer gets all records since a time. Kafka lists the
// starts of segments by the times of their files. This list has the exact offset, and then the start of the log.
func (c *call) oldStyleOffsets(request *wire.ListOffsetsRequest, topic string,
	p wire.ListOffsetsRequestPartitions) ([]int64, kafka.ErrorCode) {
	found := c.findOffset(request, topic, &p)
	if found.ErrorCode == kafka.None && found.Offset < 0 {
		p.Timestamp = kafka.TimestampLatest
		found = c.findOffset(request, topic, &p)
	}
	if found.ErrorCode != kafka.None || p.MaxNumOffsets <= 0 {
		return nil, found.ErrorCode
	}
	offsets := []int64{found.Offset}
	if p.MaxNumOffsets > 1 {
		p.Timestamp = kafka.TimestampEarliest
		start := c.findOffset(request, topic, &p)
		if start.ErrorCode != kafka.None {
			return nil, start.ErrorCode
		}
		if start.Offset < found.Offset {
			offsets = append(offsets, start.Offset)
		}
	}
	return offsets, kafka.None
}

// refuseAllOffsets answers for all partitions of a request.
func refuseAllOffsets(request *wire.ListOffsetsRequest, code kafka.ErrorCode) *wire.ListOffsetsResponse {
	response := wire.NewListOffsetsResponse()
	for _, t := range request.Topics {
		response.Topics = append(response.Topics, refuseOffsets(&t, code))
	}
	return response
}

// refuseOffsets answers for all partitions of a topic that are asked for.
func refuseOffsets(t *wire.ListOffsetsRequestTopics, code kafka.ErrorCode) wire.ListOffsetsResponseTopics {
	topic := wire.ListOffsetsResponseTopics{Name: t.Name}
	for _, p := range t.Partitions {
		one := wire.NewListOffsetsResponsePartitions()
		one.PartitionIndex, one.ErrorCode = p.PartitionIndex, code
		topic.Partitions = append(topic.Partitions, one)
	}
	return topic
}

// code is the code of an error, with a line in the log for one that has none.
func (t *Table) code(err error, doing, topic string, partition int32) kafka.ErrorCode {
	code := kafka.CodeOf(err)
	if code == kafka.UnknownServerError {
		t.complain("a request failed for a partition, and the client gets an error; look for earlier errors about this partition or its "+
			"log directory", logged.RequestFailed, "doing", doing, "topic", topic, "partition", partition, "err", err)
	}
	return code
}
