package console

import (
	"testing"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
)

// A share group has no committed offsets, and its partitions have several members.
func TestShareGroup(t *testing.T) {
	both := []kafka.TopicPartition{{Topic: "t"}, {Topic: "t", Partition: 1}}
	g := groupOf(&groups.Group{Name: "s", Type: groups.Share, Members: []groups.Member{{ID: "a", Assigned: both}, {ID: "b", Assigned: both}},
		Offsets: map[kafka.TopicPartition]groups.Offset{both[0]: {At: new(int64(3)), Unfinished: new(int64(2)), Waiting: 1}, both[1]: {}}},
		map[kafka.TopicPartition]int64{both[0]: 9, both[1]: 7})
	if *g.Members != 2 || *g.Lag != 2 || g.Offsets[0].Waiting != 1 || len(g.Topics) != 1 || len(g.Offsets) != 2 {
		t.Fatalf("the group is %+v", g)
	}
	if first, second := g.Offsets[0], g.Offsets[1]; *first.Committed != 3 || *first.End != 9 || *first.Lag != 2 || first.Member != nil || second.Committed != nil || *second.End != 7 || second.Lag != nil {
		t.Errorf("the offsets are %+v, %+v", first, second)
	}
}

func groupOf(g *groups.Group, ends map[kafka.TopicPartition]int64) *group {
	return newGroup(backlog{g, g.Backlog(nil, nil, ends)}, paceLine{})
}
