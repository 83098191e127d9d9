package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// ConsumerGroupDescribe, versions 0 to 1 (KIP-848): groups of the consumer protocol with their members. A group is refused if its
// assignment has a topic that the caller may not describe.

func consumerGroupDescribe(c *call, request *wire.ConsumerGroupDescribeRequest, respond func(wire.Message)) {
	var requested named[string]
	enabled := c.t.consumerProtocol(c)
	gather(request.GroupIDs, func(id string, respond func(wire.ConsumerGroupDescribeResponseGroups)) {
		if !enabled {
			respond(refusedDescription(id, kafka.UnsupportedVersion))
			return
		}
		if err := requested.check(id); err != nil {
			respond(refusedDescription(id, err))
			return
		}
		c.describeConsumerGroup(id, request.IncludeAuthorizedOperations, respond)
	}, func(groups []wire.ConsumerGroupDescribeResponseGroups) {
		response := wire.NewConsumerGroupDescribeResponse()
		response.Groups = groups
		respond(response)
	})
}

func refusedDescription(id string, err error) wire.ConsumerGroupDescribeResponseGroups {
	one := wire.NewConsumerGroupDescribeResponseGroups()
	one.GroupID, one.ErrorCode, one.ErrorMessage = id, kafka.CodeOf(err), kafka.MessageOf(err)
	return one
}

func (c *call) describeConsumerGroup(id string, operations bool, done func(wire.ConsumerGroupDescribeResponseGroups)) {
	refuse := func(err error) { done(refusedDescription(id, err)) }
	switch {
	case !c.allowed(OpDescribe, ResGroup, id):
		refuse(kafka.GroupAuthorizationFailed)
		return
	case id == "":
		refuse(kafka.InvalidGroupID)
		return
	}
	if err := c.checkCoordinator(id); err != nil {
		refuse(err)
		return
	}
	c.t.o.Groups.ConsumerGroupDescribe(id, func(one wire.ConsumerGroupDescribeResponseGroups, err error) {
		if err != nil {
			refuse(err)
			return
		}
		for _, m := range one.Members {
			for _, t := range m.Assignment.TopicPartitions {
				if !c.allowed(OpDescribe, ResTopic, t.TopicName) {
					refuse(kafka.TopicAuthorizationFailed.Errorf("The group has described topic(s) that the client is not authorized to describe."))
					return
				}
			}
		}
		one.AuthorizedOperations = c.authorizedOperations(operations, ResGroup, id)
		done(one)
	})
}
