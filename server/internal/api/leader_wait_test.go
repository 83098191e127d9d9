package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A client that the replicas have refused with FENCED_LEADER_EPOCH requests metadata at once. It must not get the same epoch again.
func TestMetadataWaitsForALeaderEpochThatTheReplicasHave(t *testing.T) {
	for _, test := range []struct {
		name       string
		topic      string
		wantLeader int32
		wantEpoch  int32
		wantWait   bool
	}{
		{"this broker was the leader", "local", 3, 1, true},
		{"another broker was the leader", "remote", 3, 1, true},
		{"the leader is unchanged", "unchanged", 1, 0, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			g := newGate(t)
			g.apply(aBroker(1, "one", false), aBroker(2, "two", false), aBroker(3, "three", false))
			g.replicas()
			apply := func(records ...wire.Message) {
				delta := g.apply(records...)
				g.o.Replicas.Apply(g.image, delta)
			}
			apply(aTopic("local", 1, 1, 1)...)
			apply(aTopic("remote", 2, 1, 2)...)
			apply(aTopic("unchanged", 3, 1, 1)...)
			before := g.image
			for _, id := range []byte{1, 2} {
				moved := aTopic("", id, 1, 3)[1].(*wire.PartitionRecord)
				moved.LeaderEpoch = 1
				moved.PartitionEpoch = 1
				apply(moved)
			}
			c := g.call(12)
			c.image = before // requests get an image after the replicas

			request := wire.NewMetadataRequest()
			request.Topics = []wire.MetadataRequestTopics{{Name: &test.topic}}
			got := describeMetadata(c, request).(*wire.MetadataResponse).Topics[0].Partitions[0]
			if got.LeaderID != test.wantLeader || got.LeaderEpoch != test.wantEpoch {
				t.Errorf("leader %d in epoch %d, want %d in epoch %d", got.LeaderID, got.LeaderEpoch, test.wantLeader, test.wantEpoch)
			}
			if waited := c.image != before; waited != test.wantWait {
				t.Errorf("waited for another image: %v, want %v", waited, test.wantWait)
			}
		})
	}
}
