package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// ListPartitionReassignments, version 0 (KIP-455): the partitions whose replicas are on their way to other brokers. The active
// controller answers, since it alone knows of one that began a moment ago.
func listPartitionReassignments(c *call, request *wire.ListPartitionReassignmentsRequest) wire.Message {
	return forwardOnCluster(c, OpDescribe, request, func(_ *wire.ListPartitionReassignmentsRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewListPartitionReassignmentsResponse()
		response.ErrorCode, response.ErrorMessage = code, message
		return response
	})
}
