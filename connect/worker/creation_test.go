package worker_test

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAKeyedGroupIncludesOnlyNewTopicsWithKeys(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("existing", 1)
	key := connect.String("k")
	n := start(t, c, shared(), connect.Source{
		Class: "com.example.Tables", Version: "1",
		Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
			return &onePoll{[]connect.SourceRecord{
				{Record: connect.Record{Topic: "existing", Key: key}}, {Record: connect.Record{Topic: "keyless"}},
				{Record: connect.Record{Topic: "keyed", Key: key}},
			}}, nil
		},
	})
	n.put("tables", map[string]string{"connector.class": "Tables", "topic.creation.groups": "g", "topic.creation.g.include": ".*",
		"topic.creation.g.keyed": "true", "topic.creation.g.cleanup.policy": "compact",
		"key.converter": "org.apache.kafka.connect.json.JsonConverter"})
	admin := kadm.NewClient(c.Client())
	for topic, want := range map[string]string{"existing": "delete", "keyless": "delete", "keyed": "compact"} {
		var got string
		testrun.Await(t, testTimeout, "the topic "+topic, func() bool {
			described, _ := admin.DescribeTopicConfigs(t.Context(), topic)
			one, _ := described.On(topic, nil)
			for _, setting := range one.Configs {
				if setting.Key == "cleanup.policy" {
					got = setting.MaybeValue()
				}
			}
			return got != ""
		})
		if got != want {
			t.Errorf("%s has cleanup.policy=%s, want %s", topic, got, want)
		}
	}
}

func TestAKeyedGroupWithholdsWhatItsCompactedTopicsRefuse(t *testing.T) {
	t.Parallel()
	for _, exactlyOnce := range []string{"disabled", "enabled"} {
		t.Run(exactlyOnce, func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Start(t)
			c.CreateTopic("keyless", 1)
			c.CreateTopic("compacted", 1, "cleanup.policy", "compact")
			n := start(t, c, shared("exactly.once.source.support", exactlyOnce), connect.Source{
				Class: "com.example.Tables", Version: "1", ExactlyOnce: func(connect.Config) bool { return true },
				Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
					return &onePoll{[]connect.SourceRecord{
						{Record: connect.Record{Topic: "compacted"}}, {Record: connect.Record{Topic: "keyless"}},
						{Record: connect.Record{Topic: "compacted", Key: connect.String("k")}},
					}}, nil
				},
			})
			n.put("tables", map[string]string{"connector.class": "Tables", "topic.creation.groups": "g", "topic.creation.g.include": ".*",
				"topic.creation.g.keyed": "true", "topic.creation.g.cleanup.policy": "compact", "key.converter": "StringConverter"})
			admin := kadm.NewClient(c.Client())
			for _, topic := range []string{"keyless", "compacted"} {
				testrun.Await(t, testTimeout, "a record in "+topic, func() bool {
					ends, _ := admin.ListCommittedOffsets(t.Context(), topic)
					end, _ := ends.Lookup(topic, 0)
					return end.Offset > 0
				})
			}
			n.awaitText("/connectors/tables/explain", "Records of compacted were withheld")
		})
	}
}
