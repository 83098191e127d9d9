package restore_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/backup/restore"
	"github.com/millrace-io/millrace/internal/copyrules"
)

func TestAMirroredTopicIsRestoredOnlyOnRequest(t *testing.T) {
	t.Parallel()
	source := start(t)
	for _, topic := range []string{"orders", "local"} {
		source.CreateTopic(topic, 1)
		source.write(source.client, topic, "a")
	}
	withoutState := source.backUp(t.TempDir())
	source.CreateTopic(copyrules.ProvenanceTopic, 1, "cleanup.policy", "compact")
	state := &kgo.Record{Topic: copyrules.ProvenanceTopic, Key: []byte(`{"topic":"orders","partition":0}`), Value: []byte("{}")}
	check(source.client.ProduceSync(source.ctx, state).FirstErr())
	b, target := source.backUp(t.TempDir()), start(t)

	must(source.admin.DeleteTopic(source.ctx, "orders"))
	source.refuses(withoutState, restore.Request{Topics: []string{"orders"}}, "writes orders", "provenance.refill.topics")
	target.refuses(b, restore.Request{}, "writes mm2-provenance.internal, orders", "--exclude", "--ignore-mirror")
	target.restore(b, restore.Request{Exclude: []string{"orders", "mm2-.*"}})
	target.restore(b, restore.Request{Topics: []string{"orders"}, As: "orders-before"})
	target.restore(b, restore.Request{Topics: []string{"orders"}, IgnoreMirror: true})
	target.has("orders", "0:a")
}
