package backup

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

func TestTheDefaultsThatDecideWhichRecordsATopicAcceptsAreStored(t *testing.T) {
	for _, key := range []string{"retention.ms", "max.compaction.lag.ms", "message.timestamp.after.max.ms", copyrules.OldTimestampKey} {
		d := describedOf(configs.Entries{{Name: key, Value: new("7"), Source: kmsg.ConfigSourceDefaultConfig}})
		if d.Inherited[key] != "7" {
			t.Errorf("%s is not stored", key)
		}
	}
}

func TestOnlyTheOffsetsOfItsApplicationExplainAGapInARepartitionTopic(t *testing.T) {
	for _, c := range []struct {
		topic, group string
		committed    int64
		purged       bool
	}{
		{"app-words-repartition", "app", 100, true},
		{"app-words-repartition", "app", 99, false},
		{"orders-repartition", "app", 100, false},
		{"app-words-changelog", "app", 100, false},
	} {
		p := &partition{topic: &topic{name: c.topic}}
		groups := []format.Group{{Name: c.group, Offsets: []format.Offset{{Topic: c.topic, Offset: c.committed}}}}
		if got := p.purgedBelow(100, func() []format.Group { return groups }); got != c.purged {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
