package worker_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// batches notes what each Put had.
type batches struct {
	mu  sync.Mutex
	all []string
}

func (b *batches) Put(_ context.Context, records []connect.SinkRecord) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var words []string
	for _, r := range records {
		words = append(words, r.Value.Text())
	}
	b.all = append(b.all, strings.Join(words, " "))
	return nil
}

func (b *batches) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Join(b.all, "|")
}

// buffer is a log that several goroutines write to.
type buffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// The properties of a sink's consumer are those of any Kafka consumer: they act, are refused by name, or are in the log.
func TestPropertiesOfASink(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	for _, r := range []*kgo.Record{{Value: []byte("old"), Timestamp: time.Now().Add(-48 * time.Hour)}, {Value: []byte("one")}, {Value: []byte("two")}} {
		r.Topic = "words"
		if err := c.Client().ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var got batches
	var log buffer
	sink := connect.Sink{Class: "com.example.Batches", Version: "1",
		Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) {
			return &got, nil
		}}
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets"), "consumer.max.poll.records": "1"}, sink,
		func(c *worker.Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) })
	with := func(key, value string) map[string]string {
		return map[string]string{"connector.class": "com.example.Batches", "topics": "words", "consumer.override.send.buffer.bytes": "1", "consumer.override." + key: value}
	}
	n.put("recent", with("auto.offset.reset", "by_duration:P1D"))
	await(t, "the records of the last day, each by itself", func() bool { return got.String() == "one|two" })
	if !strings.Contains(log.String(), `msg="properties of a client have no effect" client=consumer properties=send.buffer.bytes`) {
		t.Errorf("the log has %s", log.String())
	}
	n.put("mistyped", with("auto.offset.rset", "earliest"))
	await(t, "a warning", func() bool { return strings.Contains(log.String(), "did you mean auto.offset.reset?") })
	if code, text := n.call("PUT", "/connectors/audited/config", `{"connector.class":"com.example.Batches","topics":"words","consumer.override.interceptor.classes":"org.acme.Audit"}`); code != 400 || !strings.Contains(text, "this client runs no Java classes") {
		t.Errorf("an interceptor: %d %s", code, text)
	}
	for _, c := range []struct{ key, value, want string }{
		{"enable.auto.commit", "true", "a sink commits what it has stored"},
		{"max.poll.records", "none", "max.poll.records is"},
	} {
		n.put("wrong", with(c.key, c.value))
		var text string
		await(t, c.want, func() bool {
			_, text = n.call("GET", "/connectors/wrong/status", "")
			return strings.Contains(text, c.want)
		})
		if code, text := n.call("DELETE", "/connectors/wrong", ""); code != 204 {
			t.Fatalf("%d %s", code, text)
		}
	}
}

// A record that is larger than max.request.size is refused, although its topic would take it.
func TestTheLargestRequestOfASource(t *testing.T) {
	c := kafkatest.Start(t)
	dir := t.TempDir()
	in := filepath.Join(dir, "in")
	if err := os.WriteFile(in, []byte(strings.Repeat("long ", 1000)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(dir, "offsets")})
	props := map[string]string{"connector.class": "FileStreamSource", "file": in, "topic": "lines", "errors.restart": "none", "producer.override.max.request.size": "4000"}
	n.put("source", props)
	await(t, "the refusal", func() bool {
		_, text := n.call("GET", "/connectors/source/status", "")
		return strings.Contains(text, "MESSAGE_TOO_LARGE")
	})
	props["producer.override.max.request.size"] = "6000"
	n.put("source", props)
	end := func() int64 {
		ends, err := kadm.NewClient(c.Client()).ListEndOffsets(t.Context(), "lines")
		if err != nil {
			t.Fatal(err)
		}
		o, _ := ends.Lookup("lines", 0)
		return o.Offset
	}
	await(t, "the record", func() bool { return end() == 1 })
}

func TestTopicsRegexWithALookAhead(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	write := func(topic string) {
		c.CreateTopic(topic, 1)
		if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(topic)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write("secrets")
	write("orders")
	out := filepath.Join(t.TempDir(), "out")
	n := start(t, c, nil)
	n.put("all", map[string]string{"connector.class": "FileStreamSink", "file": out, "topics.regex": "^(?!secret).*",
		"consumer.override.metadata.max.age.ms": "100", "consumer.override.fetch.max.wait.ms": "100", "consumer.override.heartbeat.interval.ms": "100"})
	await(t, "the first topic", func() bool { return read(out) == "orders\n" })
	write("later")
	await(t, "the topic that came later", func() bool { return read(out) == "orders\nlater\n" })
}
