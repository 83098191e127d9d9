package topicpolicy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/kafkatest"
)

func TestTheControllerEnforcesPolicies(t *testing.T) {
	c := kafkatest.Start(t)
	ctx, admin := t.Context(), kadm.NewClient(c.Client())
	c.CreateTopic("shop.old", 9)
	altered := func(results kadm.AlterConfigsResponses, err error) string { return fmt.Sprintf("%v %v", results, err) }
	set := func(key, value string) []kadm.AlterConfig { return []kadm.AlterConfig{{Name: key, Value: &value}} }
	expect := func(got, want string) {
		t.Helper()
		if want == "" && strings.Contains(got, "_") || !strings.Contains(got, want) { // the name of each error has an underscore
			t.Errorf("got %s; want %q", got, want)
		}
	}
	for _, invalid := range []string{"partitions=1", "prefix=a", "prefix=a*;replicas=1", "prefix=;retention.mss=1", "prefix=;retention.ms=..7d",
		"prefix=;partitions=3..1", "prefix=;cleanup.policy=1..2", "prefix=;cleanup.policy=delte", "prefix=;replicas=1;replicas=2", "prefix=;total.retention.bytes=5"} {
		expect(altered(admin.AlterBrokerConfigs(ctx, set("topic.policy.x", invalid))), "INVALID_CONFIG")
	}
	const policy = "prefix=shop.; partitions=..4; retention.ms=..604800000; total.retention.bytes=..1000"
	expect(altered(admin.AlterBrokerConfigs(ctx, set("topic.policy.shop", policy), 1)), "INVALID_CONFIG")
	expect(altered(admin.AlterBrokerConfigs(ctx, append(set("topic.policy.shop", policy), set("topic.policy.safe", "prefix=_; replicas=3")...))), "")

	bytes := func(n string) map[string]*string { return map[string]*string{"retention.bytes": &n} }
	created := func(results kadm.CreateTopicResponses, err error) (text string) {
		for _, r := range results.Sorted() {
			text += fmt.Sprint(r.Err, r.ErrMessage)
		}
		return fmt.Sprint(text, err)
	}
	expect(created(admin.ValidateCreateTopics(ctx, 5, 1, bytes("1"), "shop.a")), "POLICY_VIOLATION")
	expect(created(admin.CreateTopics(ctx, 5, 1, bytes("1"), "shop.a")), "the rule partitions=..4 of the policy shop: partitions is 5")
	expect(created(admin.CreateTopics(ctx, -1, -1, nil, "_a")), "replicas is 1")
	expect(created(admin.CreateTopics(ctx, 1, 1, nil, "shop.a")), "retention.bytes is unlimited")
	expect(created(admin.CreateTopics(ctx, 5, 1, nil, "pay.a")), "")
	expect(created(admin.CreateTopics(ctx, 2, 1, bytes("200"), "shop.a", "shop.b", "shop.c")), "shop.c violates the rule total.retention.bytes")

	expect(altered(admin.ValidateAlterTopicConfigs(ctx, set("retention.ms", "-1"), "shop.a")), "retention.ms is unlimited")
	expect(altered(admin.ValidateAlterTopicConfigs(ctx, set("retention.bytes", "300"), "shop.a")), "")
	expect(altered(admin.ValidateAlterTopicConfigs(ctx, set("retention.bytes", "300"), "shop.a", "shop.b")), "POLICY_VIOLATION")
	expect(altered(admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "retention.bytes"}}, "shop.a")), "unlimited")
	expect(altered(admin.AlterTopicConfigsState(ctx, nil, "shop.a")), "unlimited")
	expect(fmt.Sprint(admin.UpdatePartitions(ctx, 4, "shop.a")), "retain 800 bytes, and those of the other topics 400")
	expect(fmt.Sprint(admin.UpdatePartitions(ctx, 3, "shop.a")), "")

	// A topic that is older than the policy can be managed, and a policy does not stop the cluster's own topics.
	expect(altered(admin.AlterTopicConfigs(ctx, set("retention.ms", "1000"), "shop.old")), "")
	expect(fmt.Sprint(admin.UpdatePartitions(ctx, 10, "shop.old")), "partitions is 10")
	var offsets kadm.Offsets
	offsets.AddOffset("shop.old", 0, 0, -1)
	expect(fmt.Sprint(admin.CommitAllOffsets(ctx, "g", offsets)), "<nil>")
}
