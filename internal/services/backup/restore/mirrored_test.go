package restore_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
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
	must(source.admin.DeleteTopics(source.ctx, "local", copyrules.ProvenanceTopic))
	source.refuses(b, restore.Request{}, "writes mm2-provenance.internal, orders", "--exclude", "--ignore-mirror")
	source.restore(b, restore.Request{Exclude: []string{"orders", "mm2-.*"}})
	source.restore(b, restore.Request{Topics: []string{"orders"}, As: "orders-before"})
	source.restore(b, restore.Request{Topics: []string{"orders"}, IgnoreMirror: true})
	source.has("orders", "0:a")

	notes := strings.Join(target.restore(b, restore.Request{}).Notes, "\n")
	if !strings.Contains(notes, "wrote mm2-provenance.internal, orders") {
		t.Errorf("the notes for another cluster do not name the mirrored topics:\n%s", notes)
	}
	target.has("orders", "0:a")
}
