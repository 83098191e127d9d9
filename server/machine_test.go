package server

import (
	"context"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// agreeable is a quorum that commits at once what the controller proposes.
type agreeable struct{ end int64 }

func (q *agreeable) ProposeAsync(_ int32, records [][]byte, done func(int64, error)) (int64, error) {
	q.end += int64(len(records))
	last := q.end - 1
	go done(last, nil)
	return last, nil
}

func (q *agreeable) EndOffset() int64      { return q.end }
func (q *agreeable) CheckFreeSpace() error { return nil }
func (q *agreeable) KRaftVersion() int16   { return 1 }

// A controller that got a snapshot from the leader, and leads next, decides on what the snapshot says: else it would give ids away a
// second time.
func TestAControllerDecidesOnASnapshot(t *testing.T) {
	m := &stateMachine{Loader: metadata.NewLoader(), node: &node{}}
	m.node.controller = controller.New(controller.Options{NodeID: 1, ClusterID: "cluster", Quorum: &agreeable{end: 101}})
	records := []wire.Message{
		&wire.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, FeatureLevel: metadata.LatestMetadataVersion},
		&wire.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: 7},
		&wire.ProducerIdsRecord{BrokerID: 2, BrokerEpoch: 7, NextProducerID: 5000},
	}
	if err := m.Restore(100, 3, 0, func(yield func([]byte, error) bool) {
		for _, r := range records {
			if !yield(wire.AppendMetadataRecord(nil, r, metadata.RecordVersion(r, metadata.LatestMetadataVersion)), nil) {
				return
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	m.LeaderChanged(1, 4)
	answer, err := m.node.controller.Handle(context.Background(), controller.Caller{}, &wire.AllocateProducerIdsRequest{BrokerID: 2, BrokerEpoch: 7}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if r := answer.(*wire.AllocateProducerIdsResponse); r.ErrorCode != kafka.None || r.ProducerIDStart != 5000 {
		t.Errorf("the error %v and ids from %d on, not from 5000", r.ErrorCode, r.ProducerIDStart)
	}
}
