package offline

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestAnExportLeavesLinksOutAndRefusesCopies(t *testing.T) {
	n := &stopped{image: metadata.Empty()}
	replay := func(records ...wire.Message) {
		d := metadata.NewDelta(n.image)
		for _, r := range records {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		n.image = d.Apply(1, 1, 0)
	}
	setting := func(key, value string) wire.Message {
		return &wire.ConfigRecord{ResourceType: int8(kafka.ResourceLink), ResourceName: "far", Name: key, Value: &value}
	}
	id := kafka.TopicID{15: 1}
	replay(&wire.FeatureLevelRecord{Name: metadata.MillraceFeature, FeatureLevel: 1}, setting(kafka.LinkServers, "h:1"), setting("ssl.key.password", "secret"),
		&wire.RegisterBrokerRecord{Features: []wire.RegisterBrokerRecordFeatures{{Name: metadata.MillraceFeature}}},
		&wire.TopicRecord{Name: "orders", TopicID: id}, &wire.PartitionRecord{TopicID: id})
	records, told := n.kafkaRecords(nil)
	if err := n.linked(); err != nil || strings.Join(told, ";") != "the link far, which Kafka does not have" {
		t.Errorf("left out: %q, %v", told, err)
	}
	for r := range records {
		if strings.Contains(string(r), "secret") || strings.Contains(string(r), metadata.MillraceFeature) {
			t.Errorf("exported: %q", r)
		}
	}
	replay(&wire.PartitionRecord{TopicID: id, Link: int8(metadata.LinkBecomingWritable)})
	if err := n.linked(); err == nil || !strings.Contains(err.Error(), ": orders. Start the node again") {
		t.Errorf("said %v", err)
	}
}
