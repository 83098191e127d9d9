package replicas

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The leader is alone in the ISR, and its follower cannot fetch past the damage. After its crash the leader waits for a witness, until
// either an operator elects it or the follower returns.
func TestADamagedLeaderYieldsToAnEligibleFollower(t *testing.T) {
	for _, byOperator := range []bool{true, false} {
		w := newWorld(new(timeline), 1, Options{Brokers: 3, RecordsOnly: true})
		_, err := w.outcome(1, func() {
			ids := w.isolateFollowers(2) // the last to leave the ISR stays eligible
			leader, follower := w.nodes[ids[0]-1], ids[1]
			leader.kill() // to rejoin the ISR, the follower must now reach the start of a new leader epoch
			w.run(w.now + 10*time.Second)
			wantLeader := int32(kafka.NoNode)
			if byOperator {
				wantLeader = leader.id
				if _, err := w.head.call(&wire.ElectLeadersRequest{ElectionType: 1,
					TopicPartitions: []wire.ElectLeadersRequestTopicPartitions{{Topic: topic, Partitions: []int32{0}}}}); err != nil {
					w.fail("the election fails: %v", err)
				}
				w.run(w.now + 10*time.Second)
			}
			if p := w.head.partition(0); p.Leader != wantLeader || !slices.Contains(p.ELR, follower) {
				w.fail("the partition is %s, want the leader %d and the eligible follower %d", w.describe(0), wantLeader, follower)
			}
			if err := leader.corruptNextBatch(w.nodes[follower-1]); err != nil {
				w.fail("corrupt the leader's log: %v", err)
			}
			w.reconnectAll()
			w.await(w.converged)
			if w.head.partition(0).Leader != follower {
				w.fail("broker %d has not taken over", follower)
			}
			w.run(w.now + restFor)
			w.check()
		})
		if err != nil {
			t.Errorf("elected by an operator: %t: %v", byOperator, err)
		}
	}
}

// The leader has written the batch itself, so it sends it without a check of its CRC, and only the follower sees the damage.
func TestARunningLeaderFindsTheDamageThatStopsAFollower(t *testing.T) {
	for away := 1; away <= 2; away++ {
		w := newWorld(new(timeline), 1, Options{Brokers: 3, RecordsOnly: true})
		_, err := w.outcome(1, func() {
			ids := w.isolateFollowers(away)
			if err := w.nodes[ids[0]-1].corruptNextBatch(w.nodes[ids[2]-1]); err != nil {
				w.fail("corrupt the leader's log: %v", err)
			}
			w.reconnectAll()
			w.await(w.converged)
			w.run(w.now + restFor)
			w.check()
		})
		if err != nil {
			t.Errorf("%d followers were away: %v", away, err)
		}
	}
}

// isolateFollowers starts a cluster, and cuts off the last replicas of partition 0 one by one while a producer writes. It returns the replicas.
func (w *world) isolateFollowers(count int) []int32 {
	w.boot()
	w.run(time.Second)
	w.head.createTopic()
	w.produce(0)
	w.await(w.converged)
	ids := w.head.partition(0).Replicas
	for _, id := range slices.Backward(ids[len(ids)-count:]) {
		for other := range int32(w.Brokers + 1) {
			w.disconnected[[2]int32{id, other}] = true
		}
		w.run(w.now + 10*time.Second)
	}
	w.rest = true
	return ids
}

// corruptNextBatch changes a byte in the first batch of partition 0 that a follower lacks.
func (n *node) corruptNextBatch(follower *node) error {
	copied, err := follower.whole(0, everything)
	if err != nil {
		return err
	}
	f, err := n.disk.OpenFile(fmt.Sprintf("%s/%s-0/%020d.log", logDir, topic, 0), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	const insideValue = 70
	_, err = f.WriteAt([]byte("@"), int64(len(copied))+insideValue)
	return err
}
