package api

import (
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/census"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A broker whose metadata is stale sends applications to the other brokers (replication/standing.go). It closes their connections, which
// makes every client refresh its metadata. Other nodes and administrative requests are served in any standing.

func (t *Table) standing() replication.BrokerStanding {
	if t.o.Replicas == nil {
		return replication.Serving
	}
	return t.o.Replicas.Standing()
}

// turnsAway reports whether a request belongs to another broker. It also marks the connections of applications.
func (t *Table) turnsAway(r *listener.Request) bool {
	client := census.Identity{ClientID: r.Header.ClientID, SoftwareName: r.Conn.SoftwareName, SoftwareVersion: r.Conn.SoftwareVersion}
	if client.NamesANode() {
		return false
	}
	switch r.Header.Key {
	case wire.KeyMetadata:
		return t.standing() == replication.Isolated
	case wire.KeyFindCoordinator:
		return t.standing() != replication.Serving
	case wire.KeyProduce, wire.KeyFetch, wire.KeyListOffsets, wire.KeyOffsetForLeaderEpoch,
		wire.KeyJoinGroup, wire.KeySyncGroup, wire.KeyHeartbeat, wire.KeyLeaveGroup, wire.KeyOffsetCommit, wire.KeyOffsetFetch,
		wire.KeyConsumerGroupHeartbeat, wire.KeyStreamsGroupHeartbeat,
		wire.KeyShareGroupHeartbeat, wire.KeyShareFetch, wire.KeyShareAcknowledge,
		wire.KeyInitProducerId, wire.KeyAddPartitionsToTxn, wire.KeyAddOffsetsToTxn, wire.KeyTxnOffsetCommit, wire.KeyEndTxn:
		if t.ofBroker {
			r.Conn.MarkApplication()
		}
		return t.standing() == replication.Replaced
	}
	return false
}

// isFenced reports whether a broker is fenced. For this broker, the word of the others counts too.
func (c *call) isFenced(b *metadata.Broker) bool {
	return b.Fenced || (b.ID == c.t.o.NodeID && c.t.standing() == replication.Replaced)
}
