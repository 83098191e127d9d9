package task_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/task"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/kafkatest"
)

func writer(t *testing.T, c *kafkatest.Cluster) *live.Writer {
	t.Helper()
	w, err := live.NewWriter(live.WriterConfig{Options: c.KafkaOpts()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

// disk loses what it was given, and says so once, as fsync does.
type disk struct{ put, flushed int }

func (d *disk) Put(_ context.Context, records []connect.SinkRecord) error {
	d.put += len(records)
	return nil
}

func (d *disk) Flush(context.Context) error {
	if d.put == 0 {
		return nil
	}
	if d.flushed++; d.flushed == 1 {
		return errors.New("input/output error")
	}
	return nil
}

func TestNothingIsCommittedAfterAFailedFlush(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	client := c.Client(kgo.DefaultProduceTopic("words"))
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	d := &disk{}
	s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute,
		Class: connect.Sink{Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return d, nil }},
		Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")), more...)...)
		},
	}
	if err := s.Run(t.Context(), task.NewControl(false)); err == nil || d.flushed != 1 {
		t.Errorf("%d flushes of records, want 1: %v", d.flushed, err)
	}
	committed, err := kadm.NewClient(client).FetchOffsets(t.Context(), "sink")
	if at, found := committed.Lookup("words", 0); err != nil || found && at.At >= 0 {
		t.Errorf("the offset %d is committed: %v", at.At, err)
	}
}
