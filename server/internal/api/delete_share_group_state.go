package api

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
)

// DeleteShareGroupState, version 0: the coordinator of a share group forgets partitions.
func deleteShareGroupState(c *call, request *wire.DeleteShareGroupStateRequest, respond func(wire.Message)) {
	serveShareState(c, share.Delete, request.GroupID, len(request.Topics), share.Parts(request.Topics), func(parts []share.Part[wire.DeleteShareGroupStateResponsePartitions]) {
		respond(&wire.DeleteShareGroupStateResponse{Results: share.Topics[wire.DeleteShareGroupStateResponseResults](parts)})
	})
}
