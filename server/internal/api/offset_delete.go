package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// OffsetDelete, version 0: delete a group's committed offsets in partitions that none of its members consumes (KIP-496).

func offsetDelete(c *call, request *wire.OffsetDeleteRequest, respond func(wire.Message)) {
	response := wire.NewOffsetDeleteResponse()
	if !c.allowed(OpDelete, ResGroup, request.GroupID) {
		response.ErrorCode = kafka.GroupAuthorizationFailed
		respond(response)
		return
	}
	if request.GroupID == "" && len(request.Topics) > 0 {
		response.ErrorCode = kafka.InvalidGroupID
		respond(response)
		return
	}
	if err := c.checkCoordinator(request.GroupID); err != nil {
		response.ErrorCode = kafka.CodeOf(err)
		respond(response)
		return
	}
	good := *request
	good.Topics = nil
	builder := merged[string, wire.OffsetDeleteResponseTopics]{key: func(t *wire.OffsetDeleteResponseTopics) string { return t.Name }}
	add := func(topic string, partitions ...wire.OffsetDeleteResponsePartitions) {
		to := builder.of(topic, wire.OffsetDeleteResponseTopics{Name: topic})
		to.Partitions = append(to.Partitions, partitions...)
	}
	refuse := func(topic string, partition int32, code kafka.ErrorCode) {
		add(topic, wire.OffsetDeleteResponsePartitions{PartitionIndex: partition, ErrorCode: code})
	}
	for _, t := range request.Topics {
		there := wire.OffsetDeleteRequestTopics{Name: t.Name}
		allowed, known := c.allowed(OpRead, ResTopic, t.Name), c.image.Topic(t.Name)
		for _, p := range t.Partitions {
			switch {
			case !allowed:
				refuse(t.Name, p.PartitionIndex, kafka.TopicAuthorizationFailed)
			case known.Partition(p.PartitionIndex) == nil:
				refuse(t.Name, p.PartitionIndex, kafka.UnknownTopicOrPartition)
			default:
				there.Partitions = append(there.Partitions, p)
			}
		}
		if len(there.Partitions) > 0 {
			good.Topics = append(good.Topics, there)
		}
	}
	c.t.o.Groups.OffsetDelete(&good, func(deleted *wire.OffsetDeleteResponse, err error) {
		if err != nil {
			response.ErrorCode = kafka.CodeOf(err)
			respond(response)
			return
		}
		for _, t := range deleted.Topics {
			add(t.Name, t.Partitions...)
		}
		response.Topics = builder.list
		respond(response)
	})
}
