package broker

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// AlterPartition implements replica.Cluster.
func (b *Broker) AlterPartition(ctx context.Context, request *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
	response, err := b.carry(ctx, b.self(), request, request.Info().MaxVersion)
	if err != nil {
		return nil, err
	}
	return response.(*wire.AlterPartitionResponse), nil
}
