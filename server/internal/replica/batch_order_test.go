package replica

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// sequencedEntry returns one record of producer 7 for partition t-0.
func sequencedEntry(epoch int16, sequence int32, transactional bool) AppendEntry {
	o := record.NewBuilderOptions()
	o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = 7, epoch, sequence, transactional
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
	return AppendEntry{Topic: "t", Records: b.Build(nil)}
}

// produce appends an entry as a connection does, and waits for the answer.
func (n *node) produce(connection *refused.Batches, e AppendEntry) kafka.ErrorCode {
	done := make(chan error, 1)
	n.m.Append(&AppendRequest{
		Acks: -1, Version: 12, Timeout: time.Minute, Verified: true, Refused: connection, Entries: []AppendEntry{e},
		Done: func(r *AppendRequest) { done <- r.Entries[0].Err },
	})
	return kafka.CodeOf(<-done)
}

func TestNoBatchOvertakesARefusedOne(t *testing.T) {
	type step struct {
		epoch    int16
		sequence int32
		// refusal is the error that the entry has before the append.
		refusal error
		want    kafka.ErrorCode
	}
	stored := func(sequence int32) step { return step{sequence: sequence} }
	held := func(sequence int32) step { return step{sequence: sequence, want: kafka.NotEnoughReplicas} }
	fails := func(sequence int32, code kafka.ErrorCode) step { return step{0, sequence, code, code} }
	lags := func(sequence int32) step { return fails(sequence, kafka.NotLeaderOrFollower) }
	outOfOrder := func(sequence int32) step { return step{sequence: sequence, want: kafka.OutOfOrderSequenceNumber} }
	for _, c := range []struct {
		name        string
		leaderEpoch int32
		ledFor      time.Duration
		steps       []step
	}{
		{"unknown producer", 0, 0, []step{lags(0), held(1), held(2), stored(0), stored(1), stored(2)}},
		{"known producer", 0, 0, []step{stored(0), lags(1), held(2), stored(1), stored(2)}},
		{"refused retry", 0, 0, []step{lags(0), held(1), lags(0), held(1), stored(0)}},
		{"abandoned batch", 0, 0, []step{lags(0), held(1), stored(1), stored(2)}},
		{"new producer epoch", 0, 0, []step{lags(0), {epoch: 1, sequence: 1}}},
		{"sequence wraps around", 0, 0, []step{lags(math.MaxInt32), held(0), stored(math.MaxInt32), stored(0)}},
		{"previous transaction", 0, 0, []step{fails(0, kafka.ConcurrentTransactions), held(1), stored(0)}},
		{"permanent error", 0, 0, []step{fails(0, kafka.InvalidRecord), stored(1)}},
		{"permanent error in between", 0, 0, []step{lags(0), fails(1, kafka.InvalidRecord), held(2), stored(0)}},
		{"gap at the first leader", 0, 0, []step{stored(5), outOfOrder(7)}},
		{"gap at a new leader", 1, 0, []step{held(1), held(2), stored(0), stored(1), stored(0), stored(2)}},
		{"gap before the leader knew", 1, 0, []step{lags(1), held(1), stored(0)}},
		{"gap in a new producer epoch", 1, 0, []step{stored(0), {1, 1, nil, kafka.NotEnoughReplicas}, {epoch: 1}}},
		{"lasting gap at a new leader", 1, 0, []step{stored(0), held(2), outOfOrder(2)}},
		{"expired producer at a new leader", 1, 0, []step{held(5), stored(5)}},
		{"abandoned batch at a new leader", 1, 0, []step{lags(0), held(1), stored(1)}},
		{"gap long after the election", 1, gapWindow, []step{stored(5), outOfOrder(7)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, vfs.NewMem(), nil).load()
				defer n.close()
				n.apply(append(topicRecords("t", idT, 0), partitionRecord(idT, 0, c.leaderEpoch, n.m.nodeID))...)
				time.Sleep(c.ledFor)
				var connection refused.Batches
				for i, s := range c.steps {
					e := sequencedEntry(s.epoch, s.sequence, false)
					e.Err = s.refusal
					if got := n.produce(&connection, e); got != s.want {
						t.Fatalf("step %d, sequence %d: got %v, want %v", i, s.sequence, got, s.want)
					}
				}
			})
		})
	}
}

// A connection outlives a leadership, and franz-go waits five seconds after a refusal.
func TestABatchFollowsARefusedOneThatWasStoredMeanwhile(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1)...)
	var connection, elsewhere refused.Batches
	first := sequencedEntry(0, 0, false)
	first.Err = kafka.NotLeaderOrFollower
	check(t, "the first batch", n.produce(&connection, first), kafka.NotLeaderOrFollower)
	check(t, "its retry", n.produce(&elsewhere, sequencedEntry(0, 0, false)), kafka.None)
	check(t, "the next batch", n.produce(&connection, sequencedEntry(0, 1, false)), kafka.None)
	check(t, "a gap", n.produce(&connection, sequencedEntry(0, 3, false)), kafka.OutOfOrderSequenceNumber)
}

func TestARefusalByTopicIDCountsOnceTheNameIsKnown(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	var connection refused.Batches
	first, second := sequencedEntry(0, 0, false), sequencedEntry(0, 1, false)
	first.Topic, first.TopicID, second.TopicID = "", idT, idT
	check(t, "the first batch", n.produce(&connection, first), kafka.UnknownTopicID)
	n.apply(topicRecords("t", idT, 1)...)
	check(t, "the second batch", n.produce(&connection, second), kafka.NotEnoughReplicas)
}
