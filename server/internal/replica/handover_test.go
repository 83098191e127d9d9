package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A follower that does not catch up delays acks=1 only for a while, also if the controller cannot take it out of the ISR.
func TestAHandoverIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil)
		n.cluster.alter = func(_ context.Context, r *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
			if r.Topics[0].Partitions[0].HandedOver {
				t.Error("the leader hands over to a follower that lacks a record")
			}
			return nil, kafka.NetworkException
		}
		n.load()
		defer n.close()
		n.apply(append(topicRecords("t", idT, 0), partitionRecord(idT, 0, 0, 1, 2))...)
		check(t, "append", n.append("t", 0, 1, "a").Err, nil)
		n.m.HandOver([]wire.BrokerHeartbeatResponseHandOvers{{TopicID: idT, Successor: 2}})
		begun := time.Now()
		check(t, "append during the handover", n.append("t", 0, 1, "b").Err, nil)
		if took := time.Since(begun); took < handoverTimeout || took > handoverTimeout+lagCheckInterval {
			t.Errorf("acks=1 has waited for %v", took)
		}
	})
}
