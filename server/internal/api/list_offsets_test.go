package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replica"
)

func TestListOffsetsOfWhatIsAskedTwice(t *testing.T) {
	g := newGate(t)
	g.replicas(aTopic("t", 1, 2)...)
	request := wire.NewListOffsetsRequest()
	request.ReplicaID = -1
	ask := func(topic string, partitions ...int32) {
		one := wire.ListOffsetsRequestTopics{Name: topic}
		for _, p := range partitions {
			of := wire.NewListOffsetsRequestPartitions()
			of.PartitionIndex, of.Timestamp = p, kafka.TimestampLatest
			one.Partitions = append(one.Partitions, of)
		}
		request.Topics = append(request.Topics, one)
	}
	ask("t", 0, 1)
	ask("empty")
	ask("t", 0, 7)
	show := func(version int16) string {
		var b strings.Builder
		for _, topic := range listOffsets(g.call(version), request).(*wire.ListOffsetsResponse).Topics {
			b.WriteString(topic.Name)
			for _, p := range topic.Partitions {
				fmt.Fprintf(&b, " %d:%s", p.PartitionIndex, p.ErrorCode)
			}
			b.WriteString("; ")
		}
		return b.String()
	}
	if got, want := show(7), "t 0:INVALID_REQUEST 1:NONE 7:UNKNOWN_TOPIC_OR_PARTITION; "; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	request.IsolationLevel = 7
	if got := show(7); strings.Count(got, "UNKNOWN_SERVER_ERROR") != 4 {
		t.Errorf("an isolation level that is none: %s", got)
	}
	request.IsolationLevel = 0
	g.o.Authorizer = acls{}
	if got := show(7); strings.Count(got, "TOPIC_AUTHORIZATION_FAILED") != 4 {
		t.Errorf("unauthorized: %s", got)
	}
}

// A new leader does not know yet what was committed before it.
func TestListOffsetsOfANewLeader(t *testing.T) {
	g := newGate(t)
	g.replicas(aTopic("t", 1, 1)...)
	leads := func(epoch int32) {
		r := aTopic("t", 1, 1)[1].(*wire.PartitionRecord)
		r.Replicas, r.Isr, r.LeaderEpoch, r.PartitionEpoch = []int32{1, 2}, []int32{1, 2}, epoch, epoch
		r.Directories = append(r.Directories, kafka.UnassignedDirectory)
		delta := g.apply(r)
		g.o.Replicas.Apply(g.image, delta)
	}
	leads(1)
	done := make(chan error, 1)
	request := &replica.AppendRequest{Acks: 1, Timeout: time.Minute, Version: 12, Done: func(r *replica.AppendRequest) { done <- r.Entries[0].Err }}
	request.Entries = []replica.AppendEntry{{Topic: "t", Records: aBatch(noProducer, nil)}}
	g.o.Replicas.Append(request)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	leads(2)
	for version, want := range map[int16]kafka.ErrorCode{1: kafka.LeaderNotAvailable, 4: kafka.LeaderNotAvailable, 5: kafka.OffsetNotAvailable, 11: kafka.OffsetNotAvailable} {
		ask := wire.NewListOffsetsRequest()
		ask.ReplicaID = -1
		p := wire.NewListOffsetsRequestPartitions()
		p.Timestamp = kafka.TimestampLatest
		ask.Topics = []wire.ListOffsetsRequestTopics{{Name: "t", Partitions: []wire.ListOffsetsRequestPartitions{p}}}
		if got := listOffsets(g.call(version), ask).(*wire.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("version %d: %s, want %s", version, got, want)
		}
	}
}
