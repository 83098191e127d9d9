package worker_test

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// onClient is called with each new client.
type onClient func(*kgo.Client)

func (f onClient) OnNewClient(client *kgo.Client) { f(client) }

func TestAnExactSourceCreatesATopicOnlyForARecord(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("auto.create.topics.enable", "true"))
	check := onClient(func(client *kgo.Client) {
		if client.OptValue(kgo.AllowAutoTopicCreation).(bool) {
			t.Errorf("each refresh of metadata by %v creates its deleted topics again", client.OptValue(kgo.ClientID))
		}
	})
	n := start(t, c, shared("exactly.once.source.support", "enabled"), connect.Source{
		Class: "com.example.One", Version: "1", ExactlyOnce: func(connect.Config) bool { return true },
		Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
			return &onePoll{[]connect.SourceRecord{{Record: connect.Record{Topic: "t"}}}}, nil
		},
	}, func(config *worker.Config) { config.Kafka = append(config.Kafka, kgo.WithHooks(check)) })
	n.put("one", map[string]string{"connector.class": "One"})
	client := c.Client()
	testrun.Await(t, testTimeout, "the topic of the record", func() bool {
		found, _ := live.Describe(t.Context(), client, "t")
		return found["t"].Partitions > 0
	})
}
