package mirror

import (
	"testing"

	"github.com/millrace-io/millrace/internal/copyrules"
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
