package worker_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

// picky refuses the first record of each topic if its name is "picky". It notes what it takes, with the number of headers.
type picky struct {
	name  string
	taken *sync.Map
}

func (p picky) Put(_ context.Context, records []connect.SinkRecord) error {
	for _, r := range records {
		if p.name == "picky" && r.Mark.Offset() == 0 {
			return connect.Poison(errors.New("not yet"))
		}
	}
	for _, r := range records {
		p.taken.Store(fmt.Sprintf("%s %s@%d %d", p.name, r.Topic, r.Mark.Offset(), len(r.Headers)), true)
	}
	return nil
}

func TestAReplayIsForTheSinkThatRefused(t *testing.T) {
	c, taken := kafkatest.Start(t), &sync.Map{}
	class := connect.Sink{Class: "test.PickySink", Version: "1",
		Open: func(_ context.Context, _ connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
			return picky{t.Connector, taken}, nil
		}}
	has := func(what string) bool { _, ok := taken.Load(what); return ok }
	c.CreateTopic("log", 1)
	compacted := map[string]*string{"cleanup.policy": new("compact")}
	if _, err := kadm.NewClient(c.Client()).CreateTopic(t.Context(), 1, 1, compacted, "table"); err != nil {
		t.Fatal(err)
	}
	write := func(key string) {
		for _, topic := range []string{"log", "table"} {
			r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte("v")}
			if err := c.Client().ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	write("first")
	c.CreateTopic("dead", 1)
	report := &kgo.Record{Topic: "dead", Headers: []kgo.RecordHeader{ // of a skipped batch: it has nothing to put back
		{Key: "__connect.errors.topic", Value: []byte("log")}, {Key: "__connect.errors.stage", Value: []byte("KAFKA_CONSUME")}}}
	if err := c.Client().ProduceSync(t.Context(), report).FirstErr(); err != nil {
		t.Fatal(err)
	}
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets")}, class)
	n.put("other", map[string]string{"connector.class": class.Class, "topics": "log,table"})
	n.put("picky", map[string]string{"connector.class": class.Class, "topics": "log,table", "errors.tolerance": "all",
		"errors.deadletterqueue.topic.name": "dead", "errors.deadletterqueue.context.headers.enable": "true"})
	var replayed string
	await(t, "both dead letters", func() bool {
		_, text := n.call("POST", "/connectors/picky/replay", "")
		replayed += text
		return strings.Contains(replayed, `"log":1`) && strings.Contains(replayed, `"table":1`)
	})
	write("last")
	await(t, "the records, without a header", func() bool {
		return has("picky log@1 0") && has("picky table@1 0") && has("other table@1 0") && has("other log@2 0")
	})
	if has("other log@1 0") || has("other log@1 1") {
		t.Error("the other sink got the record twice")
	}
}

// refusing refuses the first record of the topic that is named like its connector.
type refusing struct{ name string }

func (s refusing) Put(_ context.Context, records []connect.SinkRecord) error {
	for _, r := range records {
		if r.Topic == s.name && r.Mark.Offset() == 0 {
			return connect.Poison(errors.New("a private reason"))
		}
	}
	return nil
}

func TestSinksShareADeadLetterQueue(t *testing.T) {
	c := kafkatest.Start(t)
	class := connect.Sink{Class: "test.RefusingSink", Version: "1",
		Open: func(_ context.Context, _ connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
			return refusing{t.Connector}, nil
		}}
	write := func(records ...*kgo.Record) {
		if err := c.Client().ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.CreateTopic("dead", 1)
	c.CreateTopic("again", 1)
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets")}, class)
	advised := func(sink string) bool {
		_, text := n.call("GET", "/connectors/"+sink+"/explain", "")
		return strings.Contains(text, "connect replay")
	}
	for _, sink := range []string{"a", "b"} {
		c.CreateTopic(sink, 1)
		write(&kgo.Record{Topic: sink, Value: []byte("v")})
		n.put(sink, map[string]string{"connector.class": class.Class, "topics": sink, "errors.tolerance": "all",
			"errors.deadletterqueue.topic.name": "dead"})
		await(t, "the advice to replay", func() bool { return advised(sink) })
	}
	reader := c.Client(kgo.ConsumeTopics("dead"))
	for letters := 0; letters < 2; {
		for _, r := range reader.PollFetches(t.Context()).Records() {
			if letters++; strings.Contains(fmt.Sprintf("%s", r.Headers), "private") {
				t.Errorf("a dead letter has the error: %s", r.Headers)
			}
		}
	}
	if _, text := n.call("POST", "/connectors/a/replay", ""); !strings.Contains(text, `"topics":{"a":1}`) {
		t.Errorf("the replay of one sink is %s", text)
	}
	await(t, "the end of the advice", func() bool { return !advised("a") })
	if !advised("b") {
		t.Error("the replay has cleared the finding of the other sink")
	}

	const unnamed = 5000
	old := make([]*kgo.Record, unnamed)
	for i := range old {
		old[i] = &kgo.Record{Topic: "dead", Value: []byte("without headers")}
	}
	write(old...)
	if code, text := n.call("POST", "/connectors/a/replay", ""); code != 400 || !strings.Contains(text, "b also uses") {
		t.Errorf("the replay of records without a connector is %d %s", code, text)
	}
	var users sync.WaitGroup
	for range 2 {
		users.Go(func() { n.call("POST", "/connectors/a/replay", `{"topic":"again"}`) })
	}
	users.Wait()
	ends, err := kadm.NewClient(c.Client()).ListEndOffsets(t.Context(), "again")
	if end, _ := ends.Lookup("again", 0); err != nil || end.Offset == 0 || end.Offset > unnamed {
		t.Errorf("two replays of %d records have written %d: %v", unnamed, end.Offset, err)
	}
}
