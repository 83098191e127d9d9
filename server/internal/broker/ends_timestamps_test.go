package broker

import (
	"context"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Broker 2 answers with timestamps, broker 3 is of an older release, and broker 4 does not answer.
func TestEndsWithTimestamps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := kafka.TopicID{15: 1}
		records := []wire.Message{&wire.TopicRecord{Name: "t", TopicID: id}}
		var tps []kafka.TopicPartition
		for i, leader := range []int32{2, 2, 3, 4, kafka.NoNode} {
			p := wire.NewPartitionRecord()
			p.TopicID, p.PartitionID, p.Replicas, p.Isr, p.Leader = id, int32(i), []int32{2, 3, 4}, []int32{2, 3, 4}, leader
			records, tps = append(records, p), append(tps, kafka.TopicPartition{Topic: "t", Partition: int32(i)})
		}
		d := metadata.NewDelta(metadata.Empty())
		for _, r := range records {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		image := d.Apply(1, 1, 0)
		var calls atomic.Int32
		peers := &Peers{Timeout: 30 * time.Second, Image: func() *metadata.Image { return image }}
		peers.Call = func(ctx context.Context, to int32, lane peer.Lane, request wire.Message) (wire.Message, error) {
			if calls.Add(1); lane == peer.Requests {
				t.Error("a request that reads a disk shares its connection")
			}
			if to == 4 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			topic := wire.ListOffsetsResponseTopics{Name: "t"}
			for _, requested := range request.(*wire.ListOffsetsRequest).Topics[0].Partitions {
				p := wire.ListOffsetsResponsePartitions{PartitionIndex: requested.PartitionIndex, Offset: 20}
				if to == 2 && len(requested.TimestampsAt) == 2 {
					p.Timestamps = []int64{7000, -1}
				}
				topic.Partitions = append(topic.Partitions, p)
			}
			return &wire.ListOffsetsResponse{Topics: []wire.ListOffsetsResponseTopics{topic}}, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		begun, ends := time.Now(), &Ends{NodeID: 1, Image: peers.Image, Peers: peers}
		got := ends.WithTimestamps(tps, map[kafka.TopicPartition][]int64{tps[0]: {7, 20}, tps[2]: {7, 20}})(ctx)
		want := map[kafka.TopicPartition]End{tps[0]: {20, map[int64]int64{7: 7000}}, tps[1]: {Offset: 20}, tps[2]: {Offset: 20}}
		if !reflect.DeepEqual(got, want) || time.Since(begun) != time.Second || calls.Load() != 3 {
			t.Errorf("%v after %v and %d requests, want %v after 1s and 3", got, time.Since(begun), calls.Load(), want)
		}
		peers.Wait()
	})
}
