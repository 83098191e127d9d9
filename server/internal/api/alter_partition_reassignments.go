package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// AlterPartitionReassignments, versions 0 and 1 (KIP-455, KIP-860): partitions get other replicas; null for the replicas ends a
// reassignment and goes back. The active controller decides.
func alterPartitionReassignments(c *call, request *wire.AlterPartitionReassignmentsRequest) wire.Message {
	if request.TimeoutMs <= 0 && len(request.Topics) > 0 && c.allowed(OpAlter, ResCluster, clusterName) {
		return refuseReassignments(request, kafka.RequestTimedOut, nil)
	}
	return forwardOnCluster(c, OpAlter, request, refuseReassignments)
}

func refuseReassignments(request *wire.AlterPartitionReassignmentsRequest, code kafka.ErrorCode, message *string) wire.Message {
	response := wire.NewAlterPartitionReassignmentsResponse()
	response.ErrorCode, response.ErrorMessage = code, message
	for _, t := range request.Topics {
		one := wire.AlterPartitionReassignmentsResponseResponses{Name: t.Name}
		for _, p := range t.Partitions {
			one.Partitions = append(one.Partitions, wire.AlterPartitionReassignmentsResponsePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: code, ErrorMessage: message})
		}
		response.Responses = append(response.Responses, one)
	}
	return response
}
