package api

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
)

// ReadShareGroupStateSummary, versions 0 and 1: the coordinator of a share group asks where the group is in partitions, without the
// records that are under way.
func readShareGroupStateSummary(c *call, request *wire.ReadShareGroupStateSummaryRequest, respond func(wire.Message)) {
	serveShareState(c, share.Summary, request.GroupID, len(request.Topics), share.Parts(request.Topics), func(parts []share.Part[wire.ReadShareGroupStateSummaryResponsePartitions]) {
		respond(&wire.ReadShareGroupStateSummaryResponse{Results: share.Topics[wire.ReadShareGroupStateSummaryResponseResults](parts)})
	})
}
