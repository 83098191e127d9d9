package link

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestOnlyAShareGroupThatHasAdvancedHereCountsAsItsOwn(t *testing.T) {
	d := metadata.NewDelta(metadata.Empty())
	since := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "jobs", Name: kafka.TopicLinkSince, Value: new("7")}
	if err := errors.Join(d.Replay(&wire.TopicRecord{Name: "jobs", TopicID: kafka.TopicID{1}}), d.Replay(since)); err != nil {
		t.Fatal(err)
	}
	linkedBack := d.Apply(0, 0, 0)
	at := func(at int64) []offset {
		return []offset{{TopicPartition: kafka.TopicPartition{Topic: "jobs"}, at: at}}
	}
	for name, c := range map[string]struct {
		theirs, ours, set []offset // of a round without members
		linkedBack        bool
		seen              []int64 // in the later rounds
		want              bool
	}{
		"it has taken no record":             {set: at(4), seen: []int64{4}},
		"it has finished a record":           {set: at(4), seen: []int64{5}, want: true},
		"it was equal before":                {theirs: at(4), ours: at(4), seen: []int64{4}},
		"it was ahead before":                {theirs: at(2), ours: at(4), seen: []int64{4}, want: true},
		"the link has never set it":          {seen: []int64{4}, want: true},
		"it has rested since link back":      {linkedBack: true, seen: []int64{4, 4}},
		"it has advanced since link back":    {linkedBack: true, seen: []int64{4, 5}, want: true},
		"it had advanced before a link back": {set: at(1), linkedBack: true, seen: []int64{4}},
	} {
		s, given := &step{image: metadata.Empty()}, make(givenStarts)
		given.remember(s, c.theirs, c.ours, c.set)
		if c.linkedBack {
			s.image = linkedBack
		}
		var got bool
		for _, o := range c.seen {
			got = given.advanced(s, at(o))["jobs"]
		}
		if got != c.want {
			t.Errorf("%s: advanced is %v", name, got)
		}
	}
}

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
