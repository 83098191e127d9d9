package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// DeleteGroups, versions 0 to 3: groups without members, with their offsets. A group that is named twice is deleted, and
// answered for, once.

func deleteGroups(c *call, request *wire.DeleteGroupsRequest, respond func(wire.Message)) {
	var names []string
	named := make(map[string]bool, len(request.GroupsNames))
	for _, id := range request.GroupsNames {
		if !named[id] {
			named[id], names = true, append(names, id)
		}
	}
	gather(names, func(id string, respond func(wire.DeleteGroupsResponseResults)) {
		done := func(err error) {
			respond(wire.DeleteGroupsResponseResults{GroupID: id, ErrorCode: kafka.CodeOf(err)})
		}
		if !c.allowed(OpDelete, ResGroup, id) {
			done(kafka.GroupAuthorizationFailed)
			return
		}
		if err := c.checkCoordinator(id); err != nil {
			done(err)
			return
		}
		c.t.o.Groups.DeleteGroup(id, done)
	}, func(results []wire.DeleteGroupsResponseResults) {
		response := wire.NewDeleteGroupsResponse()
		response.Results = results
		respond(response)
	})
}
