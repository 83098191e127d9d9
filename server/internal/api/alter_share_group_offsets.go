package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// AlterShareGroupOffsets, version 0 (KIP-932): set the start offsets of a share group without members.

func alterShareGroupOffsets(c *call, request *wire.AlterShareGroupOffsetsRequest, respond func(wire.Message)) {
	response := wire.NewAlterShareGroupOffsetsResponse()
	refuse := func(err error) {
		response.ErrorCode, response.ErrorMessage, response.Responses = kafka.CodeOf(err), kafka.MessageOf(err), nil
		respond(response)
	}
	switch {
	case !c.t.shareProtocol(c):
		refuse(kafka.UnsupportedVersion)
		return
	case !c.allowed(OpRead, ResGroup, request.GroupID):
		refuse(kafka.GroupAuthorizationFailed)
		return
	}
	if err := c.checkCoordinator(request.GroupID); err != nil {
		refuse(err)
		return
	}
	good := *request
	good.Topics = nil
	for _, t := range request.Topics {
		if c.allowed(OpRead, ResTopic, t.TopicName) {
			good.Topics = append(good.Topics, t)
			continue
		}
		topic := wire.AlterShareGroupOffsetsResponseResponses{TopicName: t.TopicName}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, wire.AlterShareGroupOffsetsResponsePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: kafka.TopicAuthorizationFailed})
		}
		response.Responses = append(response.Responses, topic)
	}
	c.t.o.Groups.AlterShareGroupOffsets(&good, func(altered *wire.AlterShareGroupOffsetsResponse, err error) {
		if err != nil {
			refuse(err)
			return
		}
		response.Responses = append(response.Responses, altered.Responses...)
		respond(response)
	})
}
