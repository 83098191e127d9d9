package link

import (
	"maps"
	"testing"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

func TestTheOldTimestampKeyGivesBothBounds(t *testing.T) {
	const timestampAfterKey, timestampBeforeKey = "message.timestamp.after.max.ms", "message.timestamp.before.max.ms"
	const timestampOldKey = copyrules.OldTimestampKey
	const none = "9223372036854775807"
	for release, c := range map[string]struct{ has, want map[string]string }{
		"3.5": {map[string]string{timestampOldKey: "5"}, map[string]string{timestampAfterKey: "5", timestampBeforeKey: "5"}},
		"3.9": {map[string]string{timestampOldKey: "5", timestampAfterKey: "7", timestampBeforeKey: none},
			map[string]string{timestampAfterKey: "7", timestampBeforeKey: "5"}},
		"4.0": {map[string]string{timestampAfterKey: "7", timestampBeforeKey: none}, map[string]string{timestampAfterKey: "7", timestampBeforeKey: none}},
	} {
		topic := &sourceTopic{settings: c.has, own: map[string]bool{}}
		if topic.renameOldKeys(); !maps.Equal(topic.settings, c.want) {
			t.Errorf("Kafka %s: got %v, want %v", release, topic.settings, c.want)
		}
	}
}
