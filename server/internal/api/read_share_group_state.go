package api

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
)

// ReadShareGroupState, version 0: the leader of partitions asks where a share group is in them. Leaders in older epochs are fenced from
// then on.
func readShareGroupState(c *call, request *wire.ReadShareGroupStateRequest, respond func(wire.Message)) {
	serveShareState(c, share.Read, request.GroupID, len(request.Topics), share.Parts(request.Topics), func(parts []share.Part[wire.ReadShareGroupStateResponsePartitions]) {
		respond(&wire.ReadShareGroupStateResponse{Results: share.Topics[wire.ReadShareGroupStateResponseResults](parts)})
	})
}
