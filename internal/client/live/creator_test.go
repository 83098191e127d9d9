package live_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

func TestACreatorCreatesATopicOnlyForARecord(t *testing.T) {
	run(t, func(b bench) {
		creator := live.NewCreator()
		client := b.Client(kgo.WithHooks(creator), kgo.UnknownTopicRetries(-1))
		go creator.Run(b.Context(), client)
		exists := func() bool {
			found, err := live.Describe(b.Context(), client, "t")
			b.must(err)
			return found["t"].Err == nil
		}
		b.must(client.ProduceSync(b.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		_, err := b.admin.DeleteTopic(b.Context(), "t")
		b.must(err)
		if time.Sleep(6 * time.Minute); exists() { // beyond metadata.max.age.ms
			t.Error("the topic is back without a record")
		}
		client.Produce(b.Context(), &kgo.Record{Topic: "t"}, nil)
		if time.Sleep(10 * time.Second); !exists() {
			t.Error("a record has not created the topic")
		}
	})
}
