package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// JoinGroup, versions 0 to 9: become a member of a group of the classic protocol. The response comes when all members have joined. Before
// version 7, a missing protocol name is empty instead of null.

// protocolOverhead estimates the memory that a group needs for each protocol of a member, in addition to its name and metadata.
const protocolOverhead = 64

func joinGroup(c *call, request *wire.JoinGroupRequest, respond func(wire.Message)) {
	finish := func(response *wire.JoinGroupResponse, err error) {
		if response == nil {
			response = wire.NewJoinGroupResponse()
		}
		response.ErrorCode = kafka.CodeOf(err)
		if c.version() < 7 && response.ProtocolName == nil {
			none := ""
			response.ProtocolName = &none
		}
		respond(response)
	}
	if err := c.mayUse(request.GroupID); err != nil {
		response := wire.NewJoinGroupResponse()
		response.MemberID = request.MemberID
		finish(response, err)
		return
	}
	kept := int64(0) // the group has a copy of what the member says, while it waits for the others
	for _, p := range request.Protocols {
		kept += int64(len(p.Name) + len(p.Metadata) + protocolOverhead)
	}
	c.Parks(kept)
	c.t.o.Groups.JoinGroup(request, c.groupCaller(), finish)
}

// mayUse returns an error if the caller lacks the Read permission on a group, or if the group id is empty.
func (c *call) mayUse(id string) error {
	switch {
	case !c.allowed(OpRead, ResGroup, id):
		return kafka.GroupAuthorizationFailed
	case id == "":
		return kafka.InvalidGroupID
	}
	return nil
}

func (c *call) groupCaller() group.Caller {
	return group.Caller{ClientID: c.Header.ClientID, Host: "/" + host(c.Conn.Remote), Version: c.version()}
}
