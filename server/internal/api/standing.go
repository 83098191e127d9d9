package api

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/clientstats"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A broker whose metadata is stale sends applications to the other brokers (replication/fencing.go). It closes their connections, which
// makes every client refresh its metadata. Other nodes and administrative requests are served in any fencing state.
//
// A request to a coordinator is answered with NOT_COORDINATOR instead. Otherwise: 1. franz-go reconnects to its coordinator, 2. takes
// the end of a new connection for a SASL failure, and 3. returns that error to the application and gives up its partitions. OffsetFetch
// is the exception, because librdkafka does not repeat it after that answer.

func (t *Table) standing() replication.FencingState {
	if t.o.Replicas == nil {
		return replication.Serving
	}
	return t.o.Replicas.FencingState()
}

// turnsAway reports whether a request should be refused so that its client goes to another broker. It also marks the connections of
// applications.
func (t *Table) turnsAway(r *listener.Request) bool {
	client := clientstats.Identity{ClientID: r.Header.ClientID, SoftwareName: r.Conn.SoftwareName, SoftwareVersion: r.Conn.SoftwareVersion}
	if client.NamesANode() {
		return false
	}
	switch r.Header.Key {
	case wire.KeyMetadata:
		return t.standing() == replication.Isolated
	case wire.KeyFindCoordinator:
		if t.standing() == replication.Serving {
			return false
		}
		// The first is answered, for franz-go. librdkafka would keep asking the same broker for as long as it stays connected.
		again := r.Conn.Redirected
		r.Conn.Redirected = true
		return again
	case wire.KeyProduce, wire.KeyFetch, wire.KeyListOffsets, wire.KeyOffsetForLeaderEpoch, wire.KeyOffsetFetch,
		wire.KeyShareFetch, wire.KeyShareAcknowledge:
		t.markApplication(r)
		return t.standing() == replication.Replaced
	case wire.KeyJoinGroup, wire.KeySyncGroup, wire.KeyHeartbeat, wire.KeyLeaveGroup, wire.KeyOffsetCommit,
		wire.KeyConsumerGroupHeartbeat, wire.KeyStreamsGroupHeartbeat, wire.KeyShareGroupHeartbeat,
		wire.KeyInitProducerId, wire.KeyAddPartitionsToTxn, wire.KeyAddOffsetsToTxn, wire.KeyTxnOffsetCommit, wire.KeyEndTxn:
		t.markApplication(r)
	}
	return false
}

func (t *Table) markApplication(r *listener.Request) {
	if t.ofBroker {
		r.Conn.MarkApplication()
	}
}

// isFenced reports whether a broker is fenced. This broker also counts as fenced if the other brokers report it as fenced.
func (c *call) isFenced(b *metadata.Broker) bool {
	return b.Fenced || (b.ID == c.t.o.NodeID && c.t.standing() == replication.Replaced)
}
