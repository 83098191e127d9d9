package offline

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Tiered topics are not moved: neither side has all of their records.
func TestTieredTopicsAreRefused(t *testing.T) {
	on := "true"
	d := metadata.NewDelta(metadata.Empty())
	for _, r := range []wire.Message{
		&wire.TopicRecord{Name: "plain", TopicID: kafka.TopicID{15: 1}},
		&wire.TopicRecord{Name: "tiered", TopicID: kafka.TopicID{15: 2}},
	} {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	n := &stopped{image: d.Apply(2, 1, 0)}
	if err := n.tiered(); err != nil {
		t.Error(err)
	}
	d = metadata.NewDelta(n.image)
	if err := d.Replay(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "tiered", Name: "remote.storage.enable", Value: &on}); err != nil {
		t.Fatal(err)
	}
	n.image = d.Apply(3, 1, 0)
	if err := n.tiered(); err == nil || !strings.Contains(err.Error(), ": tiered. Start the node again and mirror them") {
		t.Errorf("said %v", err)
	}
}
