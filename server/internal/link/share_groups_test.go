package link

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestNoStartOffsetPassesTheCopyOrTheSource(t *testing.T) {
	tp := kafka.TopicPartition{Topic: "jobs"}
	state := copies{tp: {State: int8(metadata.LinkCopying), HighWatermark: 10}}
	for name, c := range map[string]struct {
		theirs, ours int64
		standby      bool
		want         string
	}{
		"the group is new here":          {theirs: 4, ours: -1, want: "to [4], 0 pending, 0 ahead"},
		"it has not begun there":         {theirs: -1, ours: -1, want: "to [], 0 pending, 0 ahead"},
		"it is equal":                    {theirs: 4, ours: 4, want: "to [], 0 pending, 0 ahead"},
		"the copy lacks its records":     {theirs: 12, ours: 4, want: "to [10], 1 pending, 0 ahead"},
		"it has migrated":                {theirs: 4, ours: 8, want: "to [], 0 pending, 1 ahead"},
		"it was reset in the active one": {theirs: 4, ours: 8, standby: true, want: "to [4], 0 pending, 0 ahead"},
	} {
		m := moveStarts([]offset{{TopicPartition: tp, at: c.theirs}}, []offset{{TopicPartition: tp, at: c.ours}}, state, c.standby)
		var to []int64
		for _, o := range m.changes {
			to = append(to, o.at)
		}
		if got := fmt.Sprintf("to %v, %d pending, %d ahead", to, m.pending, m.ahead); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
