package api

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
)

// WriteShareGroupState, versions 0 and 1: the leader of partitions stores how far a share group has come. From version 1 on it says how
// many records behind the start are done with (KIP-1226).
func writeShareGroupState(c *call, request *wire.WriteShareGroupStateRequest, respond func(wire.Message)) {
	serveShareState(c, share.Write, request.GroupID, len(request.Topics), share.Parts(request.Topics), func(parts []share.Part[wire.WriteShareGroupStateResponsePartitions]) {
		respond(&wire.WriteShareGroupStateResponse{Results: share.Topics[wire.WriteShareGroupStateResponseResults](parts)})
	})
}
