package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// StreamsGroupTopologyDescriptionUpdate, version 0: a member describes the topology of its application. Kafka stores that by a plugin of Java's,
// and refuses it without one, as here.

func streamsGroupTopologyDescriptionUpdate(c *call, request *wire.StreamsGroupTopologyDescriptionUpdateRequest) wire.Message {
	var err error
	switch {
	case !c.t.streamsProtocol(c):
		err = kafka.UnsupportedVersion
	case !c.allowed(OpRead, ResGroup, request.GroupID):
		err = kafka.GroupAuthorizationFailed
	default:
		err = kafka.UnsupportedVersion.Errorf("The broker has no streams group topology description plugin configured.")
	}
	response := wire.NewStreamsGroupTopologyDescriptionUpdateResponse()
	response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
	return response
}
