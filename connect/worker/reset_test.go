package worker_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// offsetLog notes the offsets that a sink gets.
type offsetLog struct {
	mu  sync.Mutex
	got []string
}

func (l *offsetLog) Put(_ context.Context, records []connect.SinkRecord) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		l.got = append(l.got, fmt.Sprint(r.Mark.TopicPartition().Topic, r.Mark.Offset()))
	}
	return nil
}

func (l *offsetLog) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(slices.Values(l.got))
}

func TestLatestKeepsTheRecordsBehindDeletedOnes(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("cut", 1)
	c.CreateTopic("far", 1)
	producer := c.Client()
	admin, committed, cut := kadm.NewClient(producer), kadm.Offsets{}, kadm.Offsets{}
	committed.AddOffset("cut", 0, 1, -1)
	committed.AddOffset("far", 0, 99, -1) // beyond the end, where latest still acts
	cut.AddOffset("cut", 0, 2, -1)
	for _, topic := range []string{"cut", "cut", "cut", "cut", "far"} {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	_, err := admin.DeleteRecords(t.Context(), cut)
	if err := errors.Join(err, admin.CommitAllOffsets(t.Context(), "connect-s", committed)); err != nil {
		t.Fatal(err)
	}
	log := &offsetLog{}
	sink := connect.Sink{Class: "test.OffsetSink", Version: "1",
		Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return log, nil }}
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets")}, sink)
	n.put("s", map[string]string{"connector.class": sink.Class, "topics": "cut,far", "consumer.override.auto.offset.reset": "latest"})
	await(t, "the records that are left", func() bool { return slices.Contains(log.all(), "cut3") })
	if got := log.all(); !slices.Equal(got, []string{"cut2", "cut3"}) {
		t.Errorf("got %q", got)
	}
}

func TestLatestActsAtTheFirstStartAndAfterAReset(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, log := kafkatest.Start(t), &offsetLog{}
	admin := kadm.NewClient(c.Client())
	sink := connect.Sink{Class: "test.OffsetSink", Version: "1",
		Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return log, nil }}
	create := func(records int) {
		_, _ = admin.DeleteTopic(t.Context(), "t") // the first time there is none
		c.CreateTopic("t", 1)
		for range records {
			if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	props := map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets")}
	var n *node
	runTo := func(offset int) {
		n = start(t, c, props, sink)
		n.put("s", map[string]string{"connector.class": sink.Class, "topics": "t", "consumer.override.auto.offset.reset": "latest"})
		awaitOffset(n, offset)
	}
	create(1)
	runTo(1)
	n.Close()
	create(2)
	runTo(2)

	n.call("PUT", "/connectors/s/stop", "")
	await(t, "the stop", func() bool {
		_, text := n.call("GET", "/connectors/s/status", "")
		return strings.Contains(text, "STOPPED") && strings.Contains(text, `"tasks":[]`)
	})
	create(3)
	if code, text := n.call("DELETE", "/connectors/s/offsets", ""); code != 200 {
		t.Fatalf("the reset: %d %s", code, text)
	}
	n.call("PUT", "/connectors/s/resume", "")
	awaitOffset(n, 3)
	if got := log.all(); !slices.Equal(got, []string{"t0", "t1"}) {
		t.Errorf("got %q, want only the records of the second topic", got)
	}
}

// awaitOffset waits until the sink s has committed an offset.
func awaitOffset(n *node, offset int) {
	n.t.Helper()
	await(n.t, fmt.Sprint("the offset ", offset), func() bool {
		_, text := n.call("GET", "/connectors/s/offsets", "")
		return strings.Contains(text, fmt.Sprintf(`"kafka_offset":%d`, offset))
	})
}
