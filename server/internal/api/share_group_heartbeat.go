package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// ShareGroupHeartbeat, version 1 (KIP-932): a member of a share group joins, stays and leaves by it.

func shareGroupHeartbeat(c *call, request *wire.ShareGroupHeartbeatRequest, respond func(wire.Message)) {
	finish := func(response *wire.ShareGroupHeartbeatResponse, err error) {
		if response == nil || err != nil {
			response = wire.NewShareGroupHeartbeatResponse()
			response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
		}
		respond(response)
	}
	if !c.t.shareProtocol(c) {
		finish(nil, kafka.UnsupportedVersion)
		return
	}
	if !c.allowed(OpRead, ResGroup, request.GroupID) {
		finish(nil, kafka.GroupAuthorizationFailed)
		return
	}
	for _, topic := range request.SubscribedTopicNames {
		if !c.allowed(OpDescribe, ResTopic, topic) {
			finish(nil, kafka.TopicAuthorizationFailed)
			return
		}
	}
	c.t.o.Groups.ShareGroupHeartbeat(request, c.groupCaller(), finish)
}

// shareProtocol reports whether there may be share groups: the level of the feature share.version says so.
func (t *Table) shareProtocol(c *call) bool {
	return c.image.Feature(metadata.ShareVersionFeature) >= 1
}
