package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// ShareGroupDescribe, version 1 (KIP-932): share groups with their members. A group is refused if its assignment has a topic that the
// caller may not describe.

func shareGroupDescribe(c *call, request *wire.ShareGroupDescribeRequest, respond func(wire.Message)) {
	var requested named[string]
	enabled := c.t.shareProtocol(c)
	gather(request.GroupIDs, func(id string, respond func(wire.ShareGroupDescribeResponseGroups)) {
		err := requested.check(id)
		switch {
		case !enabled:
			respond(refusedShareDescription(id, kafka.UnsupportedVersion))
		case err != nil:
			respond(refusedShareDescription(id, err))
		default:
			c.describeShareGroup(id, request.IncludeAuthorizedOperations, respond)
		}
	}, func(groups []wire.ShareGroupDescribeResponseGroups) {
		response := wire.NewShareGroupDescribeResponse()
		response.Groups = groups
		respond(response)
	})
}

func refusedShareDescription(id string, err error) wire.ShareGroupDescribeResponseGroups {
	one := wire.NewShareGroupDescribeResponseGroups()
	one.GroupID, one.ErrorCode, one.ErrorMessage = id, kafka.CodeOf(err), kafka.MessageOf(err)
	return one
}

func (c *call) describeShareGroup(id string, operations bool, done func(wire.ShareGroupDescribeResponseGroups)) {
	refuse := func(err error) { done(refusedShareDescription(id, err)) }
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
	c.t.o.Groups.ShareGroupDescribe(id, func(one wire.ShareGroupDescribeResponseGroups, err error) {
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
