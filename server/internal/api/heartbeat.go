package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Heartbeat, versions 0 to 4: a member of a classic group is still there.

func heartbeat(c *call, request *wire.HeartbeatRequest, respond func(wire.Message)) {
	finish := func(err error) {
		response := wire.NewHeartbeatResponse()
		response.ErrorCode = kafka.CodeOf(err)
		respond(response)
	}
	if err := c.mayUse(request.GroupID); err != nil {
		finish(err)
		return
	}
	c.t.o.Groups.Heartbeat(request, finish)
}
