package mirror

import (
	"testing"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

func TestACopyAcceptsTheTimestampsOfAnOldKafka(t *testing.T) {
	const after, unlimited = "message.timestamp.after.max.ms", "9223372036854775807"
	original := topicConfigs{copyrules.OldTimestampKey: {Name: copyrules.OldTimestampKey, Value: new(unlimited)}}
	if got := original.initial(false, topicConfigs{after: {Name: after}})[after]; got.Text != unlimited {
		t.Errorf("a new broker gets %v", got)
	}
	if got := original.initial(false, original)[after]; got.Set {
		t.Errorf("an old broker gets %v", got)
	}
}

func TestAnOverrideStaysWhileTheDefaultIsUnknown(t *testing.T) {
	week := topicConfigs{"cleanup.policy": {Value: new("delete")}, "retention.ms": {Value: new("604800000")}}
	var s session
	if s.unsafeDefaults(week, week, brokerDefaults(), nil)["retention.ms"] == "" {
		t.Error("the override may be removed, although the default could be shorter")
	}
	if reason := s.unsafeDefaults(week, week, week, nil)["retention.ms"]; reason != "" {
		t.Errorf("an equal default is unsafe: %s", reason)
	}
}
