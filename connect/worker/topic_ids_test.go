package worker_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// archive names its entries by origin and offset, as the sinks for S3, Elasticsearch and PostgreSQL do.
type archive struct{ entries sync.Map }

func (a *archive) Put(_ context.Context, records []connect.SinkRecord) error {
	for _, r := range records {
		a.entries.Store(fmt.Sprintf("%s+%d", r.Mark.Origin(), r.Mark.Offset()), r.Value.Str())
		a.entries.Store("id", r.Mark.TopicID())
	}
	return nil
}

func (a *archive) has(name, value string) func() bool {
	return func() bool {
		got, _ := a.entries.Load(name)
		return got == value
	}
}

func TestASinkDoesNotOverwriteWhatItWroteForAnEarlierTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, a := kafkatest.Start(t), &archive{}
	class := connect.Sink{Class: "test.ArchiveSinkConnector", Version: "1",
		Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return a, nil }}
	offsets := filepath.Join(t.TempDir(), "offsets")
	props := map[string]string{"offset.storage.file.filename": offsets}
	config := map[string]string{"connector.class": class.Class, "topics": "t"}
	create := func(value string) (origin string) {
		admin := kadm.NewClient(c.Client())
		_, _ = admin.DeleteTopic(t.Context(), "t") // the first time there is none
		c.CreateTopic("t", 1)
		topics, err := admin.ListTopics(t.Context(), "t")
		if err == nil && value != "" {
			err = c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr()
		}
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("t~%x", [16]byte(topics["t"].ID))
	}

	// An earlier release has written under the plain name. The sink learns the id although the topic is idle.
	a.entries.Store("t+0", "first")
	create("")
	n := start(t, c, props, class)
	n.put("archive", config)
	await(t, "the topic's id", func() bool { return strings.Contains(read(offsets), "firstID") })
	await(t, "the record of the second topic", a.has(create("second")+"+0", "second"))

	// The name changes while no worker runs, and a connector of another name continues.
	n.Close()
	third := create("third")
	n = start(t, c, props, class)
	n.put("another", config)
	await(t, "the record of the third topic", a.has(third+"+0", "third"))
	await(t, "its id", a.has("id", strings.TrimPrefix(third, "t~")))
	if !a.has("t+0", "first")() {
		t.Error("the first topic's entry was overwritten")
	}

	// The first topic that a worker meets keeps its plain name, so an upgrade writes nothing under a second name.
	n.Close()
	if err := os.Remove(offsets); err != nil {
		t.Fatal(err)
	}
	n = start(t, c, props, class)
	n.put("upgraded", config)
	await(t, "the plain name", a.has("t+0", "third"))

	// A sink that shares its store with other clusters has the id of that topic, too.
	a.entries.Clear()
	config["topics.identity"] = "id"
	n.put("shared", config)
	await(t, "the name with the id", a.has(third+"+0", "third"))
}
