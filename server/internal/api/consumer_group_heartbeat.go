package api

import (
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// ConsumerGroupHeartbeat, versions 0 to 1 (KIP-848): a member of a consumer group joins, stays and leaves by it. Version 1
// knows regular expressions, and members that choose their id.

func consumerGroupHeartbeat(c *call, request *wire.ConsumerGroupHeartbeatRequest, respond func(wire.Message)) {
	finish := func(response *wire.ConsumerGroupHeartbeatResponse, err error) {
		if response == nil || err != nil {
			response = wire.NewConsumerGroupHeartbeatResponse()
			response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
		}
		respond(response)
	}
	if !c.t.consumerProtocol(c) {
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
	c.t.o.Groups.ConsumerGroupHeartbeat(request, c.groupCaller(), c.describes(), finish)
}

// consumerProtocol reports whether groups may speak the consumer protocol: the brokers' setting and the level of the feature
// group.version say so.
func (t *Table) consumerProtocol(c *call) bool {
	return c.image.Feature(metadata.GroupVersionFeature) >= 1 &&
		slices.Contains(config.ParseList(t.setting("group.coordinator.rebalance.protocols")), "consumer")
}
