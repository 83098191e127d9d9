package task_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestSkippedRecordsAfterAHeldOneDoNotStallTheSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 1)
		var records []*kgo.Record
		for range 100 {
			records = append(records, &kgo.Record{Topic: "words", Value: []byte("word")})
		}
		if err := c.Client().ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
		defer stop()
		seen := 0
		open := func(_ context.Context, _ connect.Config, host *connect.SinkContext) (connect.SinkTask, error) {
			return putFunc(func(batch []connect.SinkRecord) {
				seen += len(batch)
				for _, r := range batch {
					if r.Mark.Offset() == 0 {
						host.Hold(r.Mark)
					} else {
						host.Done(r.Mark)
					}
				}
			}), nil
		}
		s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, MaxPoll: 5, Class: connect.Sink{Open: open, Async: true},
			Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
				return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")), more...)...)
			},
		}
		s.MaxBytes = 2000
		if err := s.Run(ctx, task.NewControl(false)); err != nil || seen != len(records) {
			t.Errorf("the task got %d of %d records: %v", seen, len(records), err)
		}
	})
}
