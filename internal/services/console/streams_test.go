package console

import (
	"testing"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
)

// The members of a streams group have tasks. They read input topics and internal ones.
func TestStreamsGroup(t *testing.T) {
	lines, words := kafka.TopicPartition{Topic: "lines"}, kafka.TopicPartition{Topic: "s-words-repartition"}
	member := groups.Member{ID: "a", Assigned: []kafka.TopicPartition{lines, words}, Tasks: &groups.Tasks{Standby: []string{"1_1"}}}
	g := groupOf(&groups.Group{Name: "s", Type: groups.Streams, Internal: []string{words.Topic}, Members: []groups.Member{member}}, map[kafka.TopicPartition]int64{lines: 9})
	if *g.Members != 1 || len(g.Topics) != 2 || len(g.Offsets) != 2 || len(g.Internal) != 1 || g.Internal[0] != "s-words-repartition" || g.MemberList[0].Standby[0] != "1_1" {
		t.Fatalf("the group is %+v", g)
	}
	if o := g.Offsets[0]; o.Topic != "lines" || *o.End != 9 || *o.Member != "a" {
		t.Errorf("the offsets are %+v", g.Offsets)
	}
}
