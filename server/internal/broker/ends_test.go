package broker

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// The end offset of a partition comes from its leader, which may be this broker.
func TestEndsOfPartitions(t *testing.T) {
	d := metadata.NewDelta(metadata.Empty())
	for i, leader := range []int32{1, 2, kafka.NoNode, 3} {
		p := wire.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Replicas, p.Isr, p.Leader = kafka.TopicID{15: byte(i + 1)}, 0, []int32{1, 2, 3}, []int32{1, 2, 3}, leader
		for _, r := range []wire.Message{&wire.TopicRecord{Name: fmt.Sprint("t", i), TopicID: p.TopicID}, p} {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
	}
	image := d.Apply(1, 1, 0)
	peers := &Peers{Timeout: time.Second, Image: func() *metadata.Image { return image }, Call: func(_ context.Context, to int32, _ peer.Lane, request wire.Message) (wire.Message, error) {
		r := request.(*wire.ListOffsetsRequest)
		if to != 2 || len(r.Topics) != 1 || r.Topics[0].Name != "t1" || r.Topics[0].Partitions[0].Timestamp != kafka.TimestampLatest {
			return nil, fmt.Errorf("nobody is there")
		}
		p := wire.NewListOffsetsResponsePartitions()
		p.Offset = 20
		return &wire.ListOffsetsResponse{Topics: []wire.ListOffsetsResponseTopics{{Name: "t1", Partitions: []wire.ListOffsetsResponsePartitions{p}}}}, nil
	}}
	ends := &Ends{NodeID: 1, Image: peers.Image, Peers: peers, Here: func(q replica.OffsetQuery) (replica.OffsetResult, error) {
		if q.Topic != "t0" || q.Timestamp != kafka.TimestampLatest {
			t.Errorf("this broker was asked %+v", q)
		}
		return replica.OffsetResult{Offset: 10}, nil
	}}
	var offsets []int64
	results := make(chan []error, 1)
	ends.Of([]kafka.TopicPartition{{Topic: "t3"}, {Topic: "t1"}, {Topic: "gone"}, {Topic: "t0"}, {Topic: "t2"}}, func(o []int64, errs []error) { offsets = o; results <- errs })
	var codes []kafka.ErrorCode
	for _, err := range <-results {
		codes = append(codes, kafka.CodeOf(err))
	}
	if want := []int64{0, 20, 0, 10, 0}; !slices.Equal(offsets, want) {
		t.Errorf("ends %v, want %v", offsets, want)
	}
	if want := []kafka.ErrorCode{kafka.NetworkException, kafka.None, kafka.LeaderNotAvailable, kafka.None, kafka.LeaderNotAvailable}; !slices.Equal(codes, want) {
		t.Errorf("errors %v, want %v", codes, want)
	}
	peers.Wait()
}
