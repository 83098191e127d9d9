package server

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/replication"
)

func (n *node) replaced() bool { return n.replicas.FencingState() == replication.Replaced }

// watchStanding sends the applications away when this broker has been replaced. All listeners have been started.
func (n *node) watchStanding(ctx context.Context) {
	describe := func(ctx context.Context, broker int32) (*wire.DescribeClusterResponse, error) {
		response, err := n.brokers.Call(ctx, broker, peer.Heartbeats, wire.NewDescribeClusterRequest())
		if err != nil {
			return nil, err
		}
		return response.(*wire.DescribeClusterResponse), nil
	}
	n.replicas.WatchFencing(ctx, describe, func() (connections int) {
		for _, l := range n.listeners {
			connections += l.DisconnectApplications()
		}
		return connections
	})
}
