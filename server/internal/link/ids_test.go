package link

import (
	"maps"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestALinkAdoptsOnlyTheFirstID(t *testing.T) {
	ours, first, second, none := kafka.TopicID{1}, kafka.TopicID{2}, kafka.TopicID{3}, kafka.TopicID{}
	key, ofDeleted := kafka.LinkSourceID+ours.String(), kafka.LinkSourceID+second.String()
	for name, c := range map[string]struct {
		noted string
		shown kafka.TopicID
		same  bool
		after string
	}{
		"the copy's id":              {"", ours, true, ""},
		"created again":              {"", first, false, ""},
		"no id":                      {"", none, true, kafka.NoSourceID},
		"an upgrade":                 {kafka.NoSourceID, first, true, first.String()},
		"the adopted id":             {first.String(), first, true, first.String()},
		"created again after that":   {first.String(), second, false, first.String()},
		"a downgrade":                {first.String(), none, true, kafka.NoSourceID},
		"the copy's id has returned": {kafka.NoSourceID, ours, true, ""},
	} {
		d := metadata.NewDelta(metadata.Empty())
		records := []wire.Message{
			&wire.TopicRecord{Name: "t", TopicID: ours},
			&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: kafka.TopicLink, Value: new("far")},
			&wire.ConfigRecord{ResourceType: int8(kafka.ResourceLink), ResourceName: "far", Name: key, Value: &c.noted},
			&wire.ConfigRecord{ResourceType: int8(kafka.ResourceLink), ResourceName: "far", Name: ofDeleted, Value: new(kafka.NoSourceID)},
		}
		for _, r := range records {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		theirs := &sourceTopic{name: "t", id: c.shown}
		s := &step{link: "far", image: d.Apply(0, 0, 0), source: &survey{topics: map[string]*sourceTopic{"t": theirs}}}
		want := map[string]string{ofDeleted: ""}
		if c.after != c.noted {
			want[key] = c.after
		}
		if same, changes := s.same(theirs, s.image.Topic("t")), s.sourceIDs(); same != c.same || !maps.Equal(changes, want) {
			t.Errorf("%s: the same topic: %t, changes: %v", name, same, changes)
		}
	}
}
