package streamsgroups

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A task reads its partition of every source topic of its subtopology. A changelog that is the input itself is not internal.
func TestTopics(t *testing.T) {
	topics := func(names ...string) (all []kmsg.TopicInfo) {
		for _, name := range names {
			all = append(all, kmsg.TopicInfo{Topic: name})
		}
		return all
	}
	g := Group{StreamsGroupDescribeResponseGroup: kmsg.StreamsGroupDescribeResponseGroup{Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{
		Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"lines", "table"}, StateChangelogTopics: topics("table")},
			{SubtopologyID: "1", RepartitionSourceTopics: topics("app-words-repartition"), StateChangelogTopics: topics("app-words-changelog")},
		}}}}
	if got := fmt.Sprint(g.Inputs(), g.Internal()); got != "[lines table] [app-words-changelog app-words-repartition]" {
		t.Error(got)
	}
	reads := g.Reads([]kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{1}}, {SubtopologyID: "1", Partitions: []int32{0, 2}}})
	if got := fmt.Sprint(reads.Sorted()); got != "[{app-words-repartition [0 2]} {lines [1]} {table [1]}]" {
		t.Error(got)
	}
	if none := (Group{}); len(none.Inputs())+len(none.Internal()) != 0 {
		t.Error("a group without a topology has topics")
	}
}
