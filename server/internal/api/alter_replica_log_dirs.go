package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// AlterReplicaLogDirs, versions 0 to 2 (KIP-113): replicas on this broker move to other log directories. The response comes when a move
// has begun; DescribeLogDirs says how far it is.
func alterReplicaLogDirs(c *call, request *wire.AlterReplicaLogDirsRequest) wire.Message {
	if len(request.Recopy) > 0 {
		return recopy(c, request)
	}
	response := wire.NewAlterReplicaLogDirsResponse()
	allowed := c.allowed(OpAlter, ResCluster, clusterName)
	indexes := make(map[string]int)
	for _, dir := range request.Dirs {
		for _, t := range dir.Topics {
			index, known := indexes[t.Name]
			if !known {
				index = len(response.Results)
				indexes[t.Name] = index
				response.Results = append(response.Results, wire.AlterReplicaLogDirsResponseResults{TopicName: t.Name})
			}
			for _, partition := range t.Partitions {
				one := wire.AlterReplicaLogDirsResponsePartitions{PartitionIndex: partition, ErrorCode: kafka.ClusterAuthorizationFailed}
				if allowed {
					one.ErrorCode = c.t.code(c.t.o.Replicas.MoveReplica(t.Name, partition, dir.Path), "move to another log directory", t.Name, partition)
				}
				response.Results[index].Partitions = append(response.Results[index].Partitions, one)
			}
		}
	}
	return response
}
