package worker_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// fussy is a sink that takes words: it refuses "bad", and fails once with a temporary error and once for good.
type fussy struct {
	*connect.SinkContext
	seen, failures *atomic.Int64
	out            string
}

func fussySink(seen, failures *atomic.Int64) connect.Sink {
	file := connect.Required[string]("file", "Where words go.")
	return connect.Sink{Class: "com.example.Fussy", Version: "1", Config: connect.ConfigDef{file}, Async: true,
		Open: func(_ context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
			return &fussy{t, seen, failures, file.Get(c)}, nil
		}}
}

func (f *fussy) Put(_ context.Context, records []connect.SinkRecord) error {
	for _, r := range records {
		switch text := r.Value.Text(); {
		case text == "bad":
			if err := f.Reject(r.Mark, errors.New("not a word")); err != nil {
				return err
			}
			continue
		case text == "panic" && f.failures.Add(1) == 1:
			panic("a word that kills the task")
		case text == "later" && f.seen.Add(1) < 3:
			return connect.Retry(errors.New("not now"))
		}
		o, err := os.OpenFile(f.out, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(o, r.Value.Text())
		if err = errors.Join(err, o.Close()); err != nil {
			return err
		}
		f.Done(r.Mark)
	}
	return nil
}

// A cluster of one node cannot have the three replicas that are the default.
func TestTheSettingForTooManyReplicasIsNamed(t *testing.T) {
	c := kafkatest.Start(t)
	const text = "org.apache.kafka.connect.storage.StringConverter"
	w, err := worker.New(worker.Config{Client: func(map[string]string) ([]kgo.Opt, error) { return c.KafkaOpts(), nil }, Properties: map[string]string{
		"bootstrap.servers": c.Addrs()[0], "group.id": "g", "key.converter": text, "value.converter": text, "listeners": "",
		"config.storage.topic": "configs", "offset.storage.topic": "offsets", "status.storage.topic": "statuses"}})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := w.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "config.storage.replication.factor=3") {
		t.Error(err)
	}
}

// What cannot be handled goes to the dead-letter queue as it was read, with the reason in headers; what fails for a while comes again, and a
// task that fails starts again.
func TestRecordsThatFail(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	client := c.Client(kgo.DefaultProduceTopic("words"), kgo.ConsumeTopics("dead"))
	var records []*kgo.Record
	for _, text := range []string{`"a"`, `no JSON`, `"bad"`, `"later"`, `"panic"`, `"z"`} {
		records = append(records, &kgo.Record{Key: []byte("k"), Value: []byte(text), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("1")}}})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var seen, failures atomic.Int64
	out := filepath.Join(t.TempDir(), "out")
	n := start(t, c, nil, fussySink(&seen, &failures))
	n.put("words", map[string]string{
		"connector.class": "Fussy", "topics": "words", "file": out, "value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead", "errors.deadletterqueue.topic.replication.factor": "1",
		"errors.deadletterqueue.context.headers.enable": "true",
	})
	t.Cleanup(func() {
		if t.Failed() {
			_, text := n.call("GET", "/connectors/words/explain", "")
			t.Logf("%q\n%s", read(out), strings.ReplaceAll(text, `","`, "\n"))
		}
	})
	await(t, "the last word", func() bool { return strings.HasSuffix(read(out), "panic\nz\n") })
	if got := strings.ReplaceAll(read(out), "a\nlater\na\nlater\n", "a\nlater\n"); got != "a\nlater\npanic\nz\n" { // before the panic nothing may be committed
		t.Errorf("%q", read(out))
	}
	if seen.Load() < 3 || failures.Load() < 2 {
		t.Errorf("%d tries of a word for later, %d of the deadly one", seen.Load(), failures.Load())
	}
	dead := map[string]*kgo.Record{}
	poll := func(from *kgo.Client) kgo.Fetches {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
		defer cancel()
		fetches := from.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatal("a record that was refused or put back is missing")
		}
		return fetches
	}
	for len(dead) < 2 {
		poll(client).EachRecord(func(r *kgo.Record) { dead[string(r.Value)] = r })
	}
	for text, want := range map[string]string{
		"no JSON": "h=1 topic=words partition=0 offset=1 connector.name=words task.id=0 stage=VALUE_CONVERTER class.name=org.apache.kafka.connect.json.JsonConverter exception.class.name=org.apache.kafka.connect.errors.DataException",
		`"bad"`:   "h=1 topic=words partition=0 offset=2 connector.name=words task.id=0 stage=TASK_PUT class.name=com.example.Fussy exception.class.name=org.apache.kafka.connect.errors.DataException exception.message=not a word",
	} {
		r := dead[text]
		if r == nil {
			t.Errorf("%s is not in the dead-letter queue", text)
			continue
		}
		var headers []string
		for _, h := range r.Headers {
			headers = append(headers, strings.TrimPrefix(h.Key, "__connect.errors.")+"="+string(h.Value))
		}
		if got := strings.Join(headers, " "); !strings.HasPrefix(got, want) || string(r.Key) != "k" || len(headers) != 11 {
			t.Errorf("%s: %s\nwant %s", text, got, want)
		}
	}
	if _, text := n.call("GET", "/connectors/words/explain", ""); !strings.Contains(text, "a word that kills the task") || !strings.Contains(text, "Put is tried again") {
		t.Errorf("explain: %s", text)
	}

	// What was put back comes as it was: the worker refuses it again, and the next replay has only that.
	back := c.Client(kgo.ConsumeTopics("words"), kgo.ConsumeResetOffset(kgo.NewOffset().At(6)))
	for range 2 {
		if code, text := n.call("POST", "/connectors/words/replay", ""); code != 200 || !strings.Contains(text, `"topics":{"words":2}`) {
			t.Errorf("replay: %d %s", code, text)
		}
		for got := 0; got < 2; {
			poll(back).EachRecord(func(r *kgo.Record) {
				got++
				want := dead[string(r.Value)]
				if want == nil || string(r.Key) != "k" || len(r.Headers) != 2 || r.Headers[0].Key != "h" ||
					r.Timestamp.UnixMilli() != want.Timestamp.UnixMilli() {
					t.Errorf("put back: %s %s %v %v", r.Key, r.Value, r.Headers, r.Timestamp)
				}
			})
		}
		for again := 0; again < 2; { // refused once more
			poll(client).EachRecord(func(*kgo.Record) { again++ })
		}
	}
	c.CreateTopic("elsewhere", 1)
	for _, test := range []struct{ body, want string }{
		{`{"topic":"elsewhere"}`, `"topics":{"elsewhere":2}`}, {`{"topic":"elsewhere"}`, `"topics":{}`}, {`{"topic":"dead"}`, "is the dead-letter queue itself"},
	} {
		if _, text := n.call("POST", "/connectors/words/replay", test.body); !strings.Contains(text, test.want) {
			t.Errorf("replay %s: %s, want %s", test.body, text, test.want)
		}
	}

	// Without tolerance and restarts the task stays failed, as in Kafka.
	n.put("strict", map[string]string{"connector.class": "Fussy", "topics": "words", "file": out + "2", "value.converter": "JsonConverter",
		"value.converter.schemas.enable": "false", "errors.restart": "none"})
	await(t, "the failure", func() bool { s := n.status("strict"); return len(s.Tasks) == 1 && s.Tasks[0].State == "FAILED" })
	if code, text := n.call("POST", "/connectors/strict/replay", ""); code != 400 || !strings.Contains(text, "errors.deadletterqueue.topic.name is not set") {
		t.Errorf("replay without a queue: %d %s", code, text)
	}
	if trace := n.status("strict").Tasks[0].Trace; !strings.Contains(trace, "Tolerance exceeded in error handler") || !strings.Contains(trace, "JSON") {
		t.Errorf("trace: %s", trace)
	}
}

func TestPauseStopAndOffsets(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	if err := os.WriteFile(in, []byte(lines(0, 10)), 0o600); err != nil {
		t.Fatal(err)
	}
	n := start(t, c, nil)
	n.put("source", map[string]string{"connector.class": "FileStreamSource", "file": in, "topic": "lines"})
	n.put("sink", map[string]string{"connector.class": "FileStreamSink", "file": out, "topics": "lines"})
	await(t, "ten lines", func() bool { return read(out) == lines(0, 10) })

	states := func(name, want string) {
		t.Helper()
		await(t, name+" "+want, func() bool {
			s := n.status(name)
			got := s.Connector.State
			for _, task := range s.Tasks {
				got += " " + task.State
			}
			return got == want
		})
	}
	do := func(method, path, body string, want int) string {
		t.Helper()
		code, text := n.call(method, path, body)
		if code != want {
			t.Errorf("%s %s: %d %s, want %d", method, path, code, text, want)
		}
		return text
	}
	do("PUT", "/connectors/sink/pause", "", 202)
	states("sink", "PAUSED PAUSED")
	f, err := os.OpenFile(in, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(lines(10, 20)); err != nil {
		t.Fatal(err)
	}
	await(t, "the source", func() bool {
		return strings.Contains(do("GET", "/metrics", "", 200), `source_record_write_total{connector="source",task="0"} 20`)
	})
	if got := read(out); got != lines(0, 10) {
		t.Errorf("a paused sink has written %q", got)
	}
	do("PATCH", "/connectors/sink/offsets", `{"offsets":[{"partition":{"kafka_topic":"lines","kafka_partition":0},"offset":{"kafka_offset":5}}]}`, 400)
	do("PUT", "/connectors/sink/stop", "", 204)
	states("sink", "STOPPED")
	do("PATCH", "/connectors/sink/offsets", `{"offsets":[{"partition":{"kafka_topic":"lines","kafka_partition":0},"offset":{"kafka_offset":21}}]}`, 400)
	do("PATCH", "/connectors/sink/offsets", `{"offsets":[{"partition":{"kafka_topic":"lines","kafka_partition":0},"offset":{"kafka_offset":5}}]}`, 200)
	do("PUT", "/connectors/sink/resume", "", 202)
	await(t, "all lines from the fifth on", func() bool { return read(out) == lines(0, 10)+lines(5, 20) })

	do("PUT", "/connectors/source/stop", "", 204)
	states("source", "STOPPED")
	do("DELETE", "/connectors/source/offsets", "", 200)
	do("PUT", "/connectors/source/resume", "", 202)
	await(t, "all lines once more", func() bool { return read(out) == lines(0, 10)+lines(5, 20)+lines(0, 20) })
}

// flaky keeps what it is given until Flush, and fails in the middle of a batch. What was in a batch that failed must come again.
type flaky struct {
	failures *atomic.Int64
	out      string
	kept     []string
}

func (f *flaky) Put(_ context.Context, records []connect.SinkRecord) error {
	for i, r := range records {
		if i == 2 && f.failures.Add(1) == 1 {
			return errors.New("the disk is gone")
		}
		f.kept = append(f.kept, r.Value.Text())
	}
	return nil
}

func (f *flaky) Flush(context.Context) error {
	o, err := os.OpenFile(f.out, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer o.Close()
	for _, text := range f.kept {
		fmt.Fprintln(o, text)
	}
	f.kept = nil
	return nil
}

func TestABatchThatFailedIsNotCommitted(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	var records []*kgo.Record
	for i := range 5 {
		records = append(records, kgo.StringRecord(fmt.Sprint(i)))
	}
	if err := c.Client(kgo.DefaultProduceTopic("words")).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var failures atomic.Int64
	out := filepath.Join(t.TempDir(), "out")
	sink := connect.Sink{Class: "com.example.Flaky", Version: "1", Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) {
		return &flaky{failures: &failures, out: out}, nil
	}}
	start(t, c, nil, sink).put("words", map[string]string{"connector.class": "Flaky", "topics": "words"})
	await(t, "all words", func() bool { return strings.Contains(read(out), "0\n1\n2\n3\n4\n") })
}
