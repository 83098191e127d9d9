package controller

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// runWith lets time pass with a punctual controller, which gets heartbeats only from some brokers.
func (k *cluster) runWith(d time.Duration, brokers ...int32) {
	for end := k.now.Add(d); k.now.Before(end); {
		k.now = k.now.Add(100 * time.Millisecond)
		k.c.Tick(k.now)
		k.deliver()
		for _, id := range brokers {
			k.beat(id, false, false)
		}
	}
}

// resign has broker 1 offer the first partition to brokers 2 and 3, and returns the controller's result.
func (k *cluster) resign(entry wire.AlterPartitionRequestPartitions) kafka.ErrorCode {
	k.t.Helper()
	p := k.first()
	entry.LeaderEpoch, entry.PartitionEpoch = p.LeaderEpoch, p.PartitionEpoch
	entry.NewIsrWithEpochs = []wire.AlterPartitionRequestNewIsrWithEpochs{{BrokerID: 2, BrokerEpoch: -1}, {BrokerID: 3, BrokerEpoch: -1}}
	topic := wire.AlterPartitionRequestTopics{TopicID: k.log.committed.Topic("t").ID, Partitions: []wire.AlterPartitionRequestPartitions{entry}}
	response, err := k.ask(&wire.AlterPartitionRequest{
		BrokerID: 1, BrokerEpoch: k.log.committed.Broker(1).Epoch, Topics: []wire.AlterPartitionRequestTopics{topic},
	})
	if err != nil {
		k.t.Fatal(err)
	}
	return response.(*wire.AlterPartitionResponse).Topics[0].Partitions[0].ErrorCode
}

func TestAResignationNeedsARecentHeartbeatOfEachRemainingMember(t *testing.T) {
	requests := map[string]wire.AlterPartitionRequestPartitions{
		"unreachable":          {Unreachable: true, Successor: 2},
		"unreachable in 0.8.0": {HandedOver: true, Unreachable: true, Successor: 2},
		"full disk":            {HandedOver: true, Successor: 2},
	}
	for _, row := range []struct {
		name    string
		history func(*farm)
		leader  int32
	}{
		{"all brokers run", func(f *farm) { f.runWith(9*time.Second, 1, 2, 3) }, 2},
		{"the successor is silent within its session", func(f *farm) { f.runWith(9*time.Second, 1, 3) }, 1},
		{"the other member is silent within its session", func(f *farm) { f.runWith(9*time.Second, 1, 2) }, 1},
		{"a new controller has heard only the leader", func(f *farm) {
			f.elect()
			f.runWith(time.Second, 1)
		}, 1},
		{"a new controller has heard all", func(f *farm) {
			f.elect()
			f.runWith(time.Second, 1, 2, 3)
		}, 2},
		{"a pause of the controller has extended the sessions", func(f *farm) {
			f.now = f.now.Add(9 * time.Second)
			f.runWith(time.Second, 1)
		}, 1},
		{"the heartbeats have waited during a pause of the controller", func(f *farm) {
			f.now = f.now.Add(9 * time.Second)
			f.beats()
		}, 1},
	} {
		for name, request := range requests {
			t.Run(row.name+"/"+name, func(t *testing.T) {
				f := threeReplicas(t)
				f.c.sessionTimeout = 18 * time.Second
				f.runWith(time.Second, 1, 2, 3)
				row.history(f)
				code := f.resign(request)
				f.wantFirst("after the resignation", row.leader, 1, 2, 3)
				if row.leader == 2 {
					return
				}
				if code != kafka.ReplicaNotAvailable {
					t.Errorf("the refusal is %v, after which the leader does not ask again", code)
				}
				f.runWith(time.Second, 1, 2, 3)
				f.resign(request)
				f.wantFirst("after all brokers were heard", 2, 1, 2, 3)
			})
		}
	}
}
