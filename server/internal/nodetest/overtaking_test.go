package nodetest_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
)

// sequencedRequest has one batch of an idempotent producer for each partition of the topic t.
func sequencedRequest(sequence, partitions int32) *wire.ProduceRequest {
	b := record.NewBuilder(record.BuilderOptions{ProducerID: 7, BaseSequence: sequence})
	b.Append(record.Record{Timestamp: time.Now().UnixMilli()})
	batch, topic := b.Build(nil), wire.ProduceRequestTopicData{Name: "t"}
	for p := range partitions {
		topic.PartitionData = append(topic.PartitionData, wire.ProduceRequestPartitionData{Index: p, Records: batch})
	}
	return &wire.ProduceRequest{Acks: -1, TimeoutMs: 30000, TopicData: []wire.ProduceRequestTopicData{topic}}
}

func (s *speaker) expectProduce(request *wire.ProduceRequest, want kafka.ErrorCode) {
	s.t.Helper()
	var response wire.ProduceResponse
	s.ask(request, &response, 9)
	if got := response.Responses[0].PartitionResponses[0].ErrorCode; got != want {
		s.t.Fatalf("got %v, want %v", got, want)
	}
}

func TestAConnectionRemembersARefusedBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := inBubble(t)
		client := speak(t, s, "producer")
		client.expectProduce(sequencedRequest(0, 1), kafka.UnknownTopicOrPartition)
		topics := []wire.CreateTopicsRequestTopics{{Name: "t", NumPartitions: 1, ReplicationFactor: 1}}
		client.ask(&wire.CreateTopicsRequest{Topics: topics, TimeoutMs: 30000}, new(wire.CreateTopicsResponse), 7)
		client.expectProduce(sequencedRequest(1, 1), kafka.NotEnoughReplicas)
		client.expectProduce(sequencedRequest(0, 1), kafka.None)
		client.expectProduce(sequencedRequest(1, 1), kafka.None)
	})
}

func TestAConnectionWithTooManyRefusedBatchesIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := inBubble(t)
		client := speak(t, s, "producer")
		for _, partitions := range []int32{refused.MaxBatches, refused.MaxBatches, refused.MaxBatches + 1} {
			client.expectProduce(sequencedRequest(0, partitions), kafka.UnknownTopicOrPartition)
		}
		frame := wire.AppendRequestHeader(wire.BeginFrame(nil), wire.RequestHeader{Key: wire.KeyProduce, Version: 9})
		frame = sequencedRequest(1, 1).AppendTo(frame, 9)
		wire.EndFrame(frame, 0)
		if _, err := client.conn.Write(frame); err != nil {
			t.Fatal(err)
		}
		if response, _ := io.ReadAll(client.conn); len(response) > 0 {
			t.Error("the next request was answered")
		}
	})
}
