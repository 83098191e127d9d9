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
