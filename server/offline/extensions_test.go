package offline

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestAnExportOmitsAndReportsTheSettingsThatKafkaLacks(t *testing.T) {
	for name, kept := range map[string]bool{"confluent.value.schema.validation": false, "durability": false, "retention.ms": true} {
		d := metadata.NewDelta(metadata.Empty())
		setting := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "orders", Name: name, Value: new("1")}
		for _, r := range []wire.Message{&wire.TopicRecord{Name: "orders", TopicID: kafka.TopicID{15: 1}}, setting} {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		records, told := (&stopped{image: d.Apply(1, 1, 0)}).kafkaRecords(nil)
		exported := false
		for r := range records {
			exported = exported || strings.Contains(string(r), name)
		}
		if reported := strings.Contains(strings.Join(told, "\n"), name); exported != kept || reported == kept {
			t.Errorf("%s is exported: %t, and reported: %t", name, exported, reported)
		}
	}
}
