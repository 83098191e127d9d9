package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// DeleteShareGroupOffsets, version 0 (KIP-932): delete the start offsets that a share group without members has in topics.

func deleteShareGroupOffsets(c *call, request *wire.DeleteShareGroupOffsetsRequest, respond func(wire.Message)) {
	response := wire.NewDeleteShareGroupOffsetsResponse()
	refuse := func(err error) {
		response.ErrorCode, response.ErrorMessage, response.Responses = kafka.CodeOf(err), kafka.MessageOf(err), nil
		respond(response)
	}
	switch {
	case !c.t.shareProtocol(c):
		refuse(kafka.UnsupportedVersion)
		return
	case !c.allowed(OpDelete, ResGroup, request.GroupID):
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
		} else {
			response.Responses = append(response.Responses, wire.DeleteShareGroupOffsetsResponseResponses{TopicName: t.TopicName, ErrorCode: kafka.TopicAuthorizationFailed})
		}
	}
	c.t.o.Groups.DeleteShareGroupOffsets(&good, func(deleted *wire.DeleteShareGroupOffsetsResponse, err error) {
		if err != nil {
			refuse(err)
			return
		}
		response.Responses = append(response.Responses, deleted.Responses...)
		respond(response)
	})
}
