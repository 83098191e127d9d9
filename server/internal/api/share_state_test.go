package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
)

// Share partitions are asked for from version 6 on, by their whole names.
func TestFindTheCoordinatorOfASharePartition(t *testing.T) {
	g := newGate(t)
	g.apply(append(aTopic(share.Topic, 3, 1), aBroker(1, "one", false))...)
	id := kafka.TopicID{6: 0x40, 15: 1}.String()
	for _, test := range []struct {
		version int16
		key     string
		code    kafka.ErrorCode
	}{
		{6, "g:" + id + ":0", kafka.None}, {6, "a:b:" + id + ":7", kafka.None}, {5, "g:" + id + ":0", kafka.InvalidRequest},
		{6, "g", kafka.InvalidRequest}, {6, "g:" + id, kafka.InvalidRequest}, {6, "g:t:0", kafka.InvalidRequest}, {6, " :" + id + ":0", kafka.InvalidRequest}, {6, "g:" + id + ":x", kafka.InvalidRequest}, {6, "g:" + id + ":-1", kafka.InvalidRequest},
	} {
		response := findCoordinator(g.call(test.version), &wire.FindCoordinatorRequest{KeyType: keyShare, CoordinatorKeys: []string{test.key}}).(*wire.FindCoordinatorResponse)
		if one := response.Coordinators[0]; one.ErrorCode != test.code || one.Key != test.key || (one.NodeID == 1) != (test.code == kafka.None) {
			t.Errorf("version %d, %q: %+v, want %s", test.version, test.key, one, test.code)
		}
	}
}

// Requests without a group, or with a topic that names no partitions, get an empty response as in Kafka; others one for each partition.
func TestStateOfShareGroups(t *testing.T) {
	g := newGate(t)
	settings, err := share.ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	g.o.ShareStates = share.New(share.Options{NodeID: 1, Config: settings, Go: func(load func()) { load() }, Open: func(int32, int32) (coordinator.Log, error) { return &memlog.Log{Direct: true}, nil }})
	t.Cleanup(g.o.ShareStates.End)
	delta := g.apply(append(aTopic(share.Topic, 3, 1), aTopic("t", 1, 2)...)...)
	g.o.ShareStates.Publish(g.image, delta)
	id, one := kafka.TopicID{6: 0x40, 15: 1}, []wire.InitializeShareGroupStateRequestPartitions{{Partition: 1, StartOffset: 5}}
	for _, test := range []struct {
		what    string
		request wire.InitializeShareGroupStateRequest
		topics  int
	}{
		{"no group", wire.InitializeShareGroupStateRequest{Topics: []wire.InitializeShareGroupStateRequestTopics{{TopicID: id, Partitions: one}}}, 0},
		{"no topic", wire.InitializeShareGroupStateRequest{GroupID: "g"}, 0},
		{"a topic without partitions", wire.InitializeShareGroupStateRequest{GroupID: "g", Topics: []wire.InitializeShareGroupStateRequestTopics{{TopicID: id, Partitions: one}, {TopicID: kafka.TopicID{15: 9}}}}, 0},
		{"a partition", wire.InitializeShareGroupStateRequest{GroupID: "g", Topics: []wire.InitializeShareGroupStateRequestTopics{{TopicID: id, Partitions: one}}}, 1},
	} {
		if got := atOnce(t, g.call(0), initializeShareGroupState, &test.request).(*wire.InitializeShareGroupStateResponse); len(got.Results) != test.topics || codes(got) != "" {
			t.Errorf("%s: %+v", test.what, got)
		}
	}
	read := &wire.ReadShareGroupStateRequest{GroupID: "g", Topics: []wire.ReadShareGroupStateRequestTopics{{TopicID: id, Partitions: []wire.ReadShareGroupStateRequestPartitions{{Partition: 1}, {Partition: 0}}}}}
	if got := atOnce(t, g.call(0), readShareGroupState, read).(*wire.ReadShareGroupStateResponse).Results[0]; got.TopicID != id || got.Partitions[0].StartOffset != 5 || got.Partitions[1].ErrorCode != kafka.InvalidRequest {
		t.Errorf("read as %+v", got)
	}
}
