package broker

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Markers and questions for another broker go out as Kafka's requests, and each partition gets its own answer.
func TestPeers(t *testing.T) {
	partitions := []kafka.TopicPartition{{Topic: "a", Partition: 1}, {Topic: "b", Partition: 0}, {Topic: "a", Partition: 0}}
	var response wire.Message
	peers := &Peers{Timeout: time.Second, Call: func(_ context.Context, to int32, _ peer.Lane, request wire.Message) (wire.Message, error) {
		if to != 2 {
			return nil, fmt.Errorf("nobody is there")
		}
		switch r := request.(type) {
		case *wire.WriteTxnMarkersRequest:
			if m := r.Markers[0]; m.ProducerID != 7 || m.ProducerEpoch != 3 || !m.TransactionResult || m.CoordinatorEpoch != 5 || m.TransactionVersion != 2 || len(m.Topics) != 2 || !slices.Equal(m.Topics[0].PartitionIndexes, []int32{1, 0}) {
				t.Errorf("the marker went out as %+v", m)
			}
		case *wire.AddPartitionsToTxnRequest:
			if one := r.Transactions[0]; one.TransactionalID != "x" || one.ProducerID != 7 || one.ProducerEpoch != 3 || !one.VerifyOnly || len(one.Topics) != 2 {
				t.Errorf("the question went out as %+v", one)
			}
		}
		return response, nil
	}}
	marker := txn.Marker{TransactionVersion: 2, Marker: record.Marker{ProducerID: 7, ProducerEpoch: 3, Commit: true, CoordinatorEpoch: 5}}
	codes := func(ask func(done func([]error))) (got []kafka.ErrorCode) {
		t.Helper()
		results := make(chan []error, 1)
		ask(func(errs []error) { results <- errs })
		for _, err := range <-results {
			got = append(got, kafka.CodeOf(err))
		}
		return got
	}
	write := func(node int32) func(func([]error)) {
		return func(done func([]error)) { peers.At(node).WriteMarker(marker, partitions, done) }
	}
	admit := func(done func([]error)) {
		peers.At(2).Admit("x", txn.Producer{ID: 7, Epoch: 3}, partitions, false, done)
	}

	response = &wire.WriteTxnMarkersResponse{Markers: []wire.WriteTxnMarkersResponseMarkers{{ProducerID: 7, Topics: []wire.WriteTxnMarkersResponseTopics{
		{Name: "b", Partitions: []wire.WriteTxnMarkersResponsePartitions{{PartitionIndex: 0}}},
		{Name: "a", Partitions: []wire.WriteTxnMarkersResponsePartitions{{PartitionIndex: 1, ErrorCode: kafka.NotLeaderOrFollower}}},
	}}}}
	if got, want := codes(write(2)), []kafka.ErrorCode{kafka.NotLeaderOrFollower, kafka.None, kafka.UnknownServerError}; !slices.Equal(got, want) {
		t.Errorf("markers: %v; want %v", got, want)
	}
	if got, want := codes(write(3)), slices.Repeat([]kafka.ErrorCode{kafka.NetworkException}, 3); !slices.Equal(got, want) {
		t.Errorf("markers to nobody: %v; want %v", got, want)
	}

	reply := wire.NewAddPartitionsToTxnResponse()
	reply.ErrorCode = kafka.ClusterAuthorizationFailed
	response = reply
	if got, want := codes(admit), slices.Repeat([]kafka.ErrorCode{kafka.ClusterAuthorizationFailed}, 3); !slices.Equal(got, want) {
		t.Errorf("questions that are refused: %v; want %v", got, want)
	}
	reply = wire.NewAddPartitionsToTxnResponse()
	reply.ResultsByTransaction = []wire.AddPartitionsToTxnResponseResultsByTransaction{{TransactionalID: "x", TopicResults: []wire.AddPartitionsToTxnResponseTopicResults{
		{Name: "a", ResultsByPartition: []wire.AddPartitionsToTxnResponseTopicResultsResultsByPartition{{PartitionIndex: 0}, {PartitionIndex: 1, PartitionErrorCode: kafka.TransactionAbortable}}},
		{Name: "b", ResultsByPartition: []wire.AddPartitionsToTxnResponseTopicResultsResultsByPartition{{PartitionIndex: 0}}},
	}}}
	response = reply
	if got, want := codes(admit), []kafka.ErrorCode{kafka.TransactionAbortable, kafka.None, kafka.None}; !slices.Equal(got, want) {
		t.Errorf("questions: %v; want %v", got, want)
	}
	peers.Wait()
}

// A node hangs that was sent markers, and questions about transactions. When others lead instead of it, its answers are not awaited: else
// a transaction would stay undecided for request.timeout.ms.
func TestResponsesOfAFormerLeaderAreNotAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		led := func(leader int32) *metadata.Image {
			d := metadata.NewDelta(metadata.Empty())
			for i, name := range []string{"t", txn.Topic} {
				p := wire.NewPartitionRecord()
				p.TopicID, p.PartitionID, p.Replicas, p.Isr, p.Leader = kafka.TopicID{15: byte(i + 1)}, 0, []int32{2, 3}, []int32{2, 3}, leader
				for _, r := range []wire.Message{&wire.TopicRecord{Name: name, TopicID: p.TopicID}, p} {
					if err := d.Replay(r); err != nil {
						t.Fatal(err)
					}
				}
			}
			return d.Apply(1, 1, 0)
		}
		var image atomic.Pointer[metadata.Image]
		image.Store(led(2))
		peers := &Peers{Timeout: 30 * time.Second, Image: image.Load, Call: func(ctx context.Context, _ int32, _ peer.Lane, _ wire.Message) (wire.Message, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		partitions, begun, results := []kafka.TopicPartition{{Topic: "t"}}, time.Now(), make(chan []error, 2)
		peers.At(2).WriteMarker(txn.Marker{}, partitions, func(errs []error) { results <- errs })
		peers.At(2).Admit("x", txn.Producer{}, partitions, false, func(errs []error) { results <- errs })
		time.Sleep(5 * time.Second)
		if len(results) > 0 {
			t.Error("the answer of a leader is not awaited")
		}
		image.Store(led(3))
		peers.Wait()
		if took := time.Since(begun); took > 6*time.Second {
			t.Errorf("given up after %v, and the leader has changed after 5 s", took)
		}
		for range 2 {
			if errs := <-results; kafka.CodeOf(errs[0]) != kafka.NetworkException {
				t.Errorf("%v, want NETWORK_EXCEPTION: it is asked for again", errs)
			}
		}
	})
}
