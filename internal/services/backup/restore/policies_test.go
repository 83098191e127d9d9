package restore_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

func TestTopicPoliciesDoNotStopARestore(t *testing.T) {
	t.Parallel()
	const key, policy = "topic.policy.all", "prefix=; partitions=2..; retention.ms=..3600000; file.delete.delay.ms=60000.."
	source, target := start(t), start(t)
	source.CreateTopic("orders", 1)
	source.set(configs.Topic, "orders", "retention.ms", "3600000")
	source.set(configs.Topic, "orders", "file.delete.delay.ms", "5")
	source.set(configs.Topic, "orders", "flush.ms", "7")
	source.set(configs.Broker, "", key, policy)
	source.write(source.client, "orders", "a")
	b := source.backUp(t.TempDir())

	target.restore(b, restore.Request{})
	says(t, target.setting(configs.Broker, "", key), policy)
	says(t, target.setting(configs.Topic, "orders", "file.delete.delay.ms"), "^5$")

	notes := target.restore(b, restore.Request{Topics: []string{"orders"}, As: "again"}).Notes
	says(t, notes, "policy all covers again", "again: file.delete.delay.ms is not restored")
	for _, topic := range []string{"orders", "again"} {
		says(t, target.setting(configs.Topic, topic, "retention.ms"), "^3(66|72)0000$")
		says(t, target.setting(configs.Topic, topic, "flush.ms"), "^7$")
		target.has(topic, "0:a")
	}
}
