package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka"
)

// A cluster of a release without streams groups opens as it is. They begin to work with the upgrade of streams.version. The coordinator
// then has the internal topics of an application created, and gives its tasks to the members.
func TestStreamsGroupsWorkAfterTheUpgrade(t *testing.T) {
	admin := clientOf(t, memoryNode(t, formerCluster(t, nil), "group.streams.initial.rebalance.delay.ms", "0"))
	if _, err := kadm.NewClient(admin).CreateTopic(t.Context(), 2, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	process, member := "p", kafka.NewUUID().String()
	beat := func(epoch int32) *kmsg.StreamsGroupHeartbeatResponse {
		t.Helper()
		r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		r.Group, r.MemberID, r.MemberEpoch = "app", member, epoch
		if epoch == 0 {
			topology, part := kmsg.NewStreamsGroupHeartbeatRequestTopology(), kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
			changelog := kmsg.NewTopicInfo()
			changelog.Topic = "app-store-changelog"
			part.SubtopologyID, part.SourceTopics, part.StateChangelogTopics = "0", []string{"t"}, []kmsg.TopicInfo{changelog}
			topology.Subtopologies = append(topology.Subtopologies, part)
			r.ProcessID, r.RebalanceTimeoutMillis, r.Topology = &process, 60_000, &topology
		}
		response, err := admin.Broker(1).Request(t.Context(), r) // the client does not know where the request belongs
		if err != nil {
			t.Fatal(err)
		}
		return response.(*kmsg.StreamsGroupHeartbeatResponse)
	}
	if r := beat(0); kerr.ErrorForCode(r.ErrorCode) != kerr.UnsupportedVersion {
		t.Fatalf("with streams.version 0 a member is answered %+v", r)
	}

	raiseFeature(t, admin, "streams.version", 1)
	found := kadm.NewClient(admin).FindGroupCoordinators(t.Context(), "app")
	for found.Error() != nil && t.Context().Err() == nil { // its topic is being created
		found = kadm.NewClient(admin).FindGroupCoordinators(t.Context(), "app")
	}
	r := beat(0)
	for kerr.IsRetriable(kerr.ErrorForCode(r.ErrorCode)) && t.Context().Err() == nil { // the coordinator is being loaded
		r = beat(0)
	}
	for t.Context().Err() == nil && r.ErrorCode == 0 && len(r.ActiveTasks) == 0 {
		time.Sleep(time.Duration(r.HeartbeatIntervalMillis) * time.Millisecond) // as the member is told
		r = beat(r.MemberEpoch)
	}
	if len(r.ActiveTasks) != 1 || len(r.ActiveTasks[0].Partitions) != 2 {
		t.Errorf("the member gets %+v", r)
	}
	topics, err := kadm.NewClient(admin).ListTopics(t.Context(), "app-store-changelog")
	if err != nil || len(topics["app-store-changelog"].Partitions) != 2 {
		t.Errorf("the changelog: %+v, %v", topics, err)
	}
}
