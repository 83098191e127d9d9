package api

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
)

// InitializeShareGroupState, version 0: the coordinator of a share group begins a new state epoch of partitions, at a start offset or at
// one that their leaders find out.
func initializeShareGroupState(c *call, request *wire.InitializeShareGroupStateRequest, respond func(wire.Message)) {
	serveShareState(c, share.Initialize, request.GroupID, len(request.Topics), share.Parts(request.Topics), func(parts []share.Part[wire.InitializeShareGroupStateResponsePartitions]) {
		respond(&wire.InitializeShareGroupStateResponse{Results: share.Topics[wire.InitializeShareGroupStateResponseResults](parts)})
	})
}
