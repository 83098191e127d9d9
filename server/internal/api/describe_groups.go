package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// DescribeGroups, versions 0 to 6: classic groups with their members. An unknown group is reported as dead, from version 6 on with the error
// GROUP_ID_NOT_FOUND (KIP-1043).

func describeGroups(c *call, request *wire.DescribeGroupsRequest, respond func(wire.Message)) {
	var requested named[string]
	gather(request.Groups, func(id string, respond func(wire.DescribeGroupsResponseGroups)) {
		if err := requested.check(id); err != nil {
			one := wire.NewDescribeGroupsResponseGroups()
			one.GroupID, one.ErrorCode, one.ErrorMessage = id, kafka.CodeOf(err), kafka.MessageOf(err)
			respond(one)
			return
		}
		c.describeGroup(id, request.IncludeAuthorizedOperations, respond)
	}, func(groups []wire.DescribeGroupsResponseGroups) {
		response := wire.NewDescribeGroupsResponse()
		response.Groups = groups
		respond(response)
	})
}

func (c *call) describeGroup(id string, operations bool, done func(wire.DescribeGroupsResponseGroups)) {
	refuse := func(err error) {
		one := wire.NewDescribeGroupsResponseGroups()
		one.GroupID, one.ErrorCode = id, kafka.CodeOf(err)
		if one.ErrorCode == kafka.GroupIDNotFound {
			one.GroupState = "Dead"
			if c.version() < 6 {
				one.ErrorCode = kafka.None
				one.AuthorizedOperations = c.authorizedOperations(operations, ResGroup, id)
			} else {
				one.ErrorMessage = kafka.MessageOf(err)
			}
		}
		done(one)
	}
	if !c.allowed(OpDescribe, ResGroup, id) {
		refuse(kafka.GroupAuthorizationFailed)
		return
	}
	if err := c.checkCoordinator(id); err != nil {
		refuse(err)
		return
	}
	c.t.o.Groups.DescribeGroup(id, func(one wire.DescribeGroupsResponseGroups, err error) {
		if err != nil {
			refuse(err)
			return
		}
		one.AuthorizedOperations = c.authorizedOperations(operations, ResGroup, id)
		done(one)
	})
}
