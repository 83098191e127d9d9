package groups

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/streamsgroups"
)

// The members of a streams group have tasks. They read input topics and internal ones.
func TestStreamsGroup(t *testing.T) {
	words := []kmsg.TopicInfo{{Topic: "s-words-repartition"}}
	d := streamsgroups.Group{StreamsGroupDescribeResponseGroup: kmsg.StreamsGroupDescribeResponseGroup{
		State: "Stable",
		Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"lines"}}, {SubtopologyID: "1", RepartitionSourceTopics: words},
		}},
		Members: []kmsg.StreamsGroupDescribeResponseGroupMember{{MemberID: "a", ClientID: "press", Assignment: kmsg.StreamsAssignment{
			ActiveTasks: []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{0}}, {SubtopologyID: "1", Partitions: []int32{0}}}, StandbyTasks: []kmsg.TaskIDs{{SubtopologyID: "1", Partitions: []int32{1}}}}}},
	}}
	var g Group
	g.setStreams(d)
	m := g.Members[0]
	if got, want := fmt.Sprint(g.Internal, m.Topics, m.Assigned, *m.Tasks), "[s-words-repartition] [lines] [lines-0 s-words-repartition-0] {[0_0 1_0] [1_1] []}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
