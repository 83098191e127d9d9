package worker_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// Where sources may write exactly once, only one worker writes configurations: the one that has claimed the topic last.
func TestALeaderThatWasReplacedWritesNoMore(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	n := start(t, c, shared("exactly.once.source.support", "enabled"))
	dir := t.TempDir()
	config := map[string]string{"connector.class": "FileStreamSink", "topics": "words", "file": filepath.Join(dir, "out")}
	n.put("first", config)
	other := c.Client(kgo.TransactionalID("connect-cluster-workers"))
	if _, _, err := other.ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.put("second", config) // the group says that it still leads: it claims the topic anew
	if err := other.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	err := other.ProduceSync(t.Context(), &kgo.Record{Topic: "connect-configs", Key: []byte("connector-third"), Value: []byte(`{"properties":{}}`)}).FirstErr()
	if err == nil {
		err = other.EndTransaction(t.Context(), kgo.TryCommit)
	}
	if err == nil {
		t.Error("a worker that was replaced wrote to the config topic")
	}
	if _, text := n.call("GET", "/connectors", ""); !strings.Contains(text, "first") || !strings.Contains(text, "second") || strings.Contains(text, "third") {
		t.Errorf("the connectors %s", text)
	}
}

// Workers with connect.protocol=eager stop all before each round; one with the usual protocol joins them.
func TestEagerWorkers(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	var count counter
	nodes := []*node{start(t, c, shared("connect.protocol", "eager"), count.class()), start(t, c, shared("connect.protocol", "eager"), count.class())}
	nodes[0].put("numbers", map[string]string{"connector.class": "Counter", "tasks.max": "6", "limit": "100"})
	for workers := 2; workers <= 3; workers++ {
		await(t, "an even share for each worker", func() bool {
			by := spread(nodes[0].status("numbers"))
			for _, n := range by {
				if n != 6/workers {
					return false
				}
			}
			return len(by) == workers
		})
		if workers == 2 {
			nodes = append(nodes, start(t, c, shared(), count.class()))
		}
	}
	count.mu.Lock()
	defer count.mu.Unlock()
	if count.maxTasks > 1 {
		t.Errorf("a task ran %d times at once", count.maxTasks)
	}
}

func TestLevelsOfAllWorkers(t *testing.T) {
	c := kafkatest.Start(t)
	nodes := []*node{start(t, c, shared()), start(t, c, shared())}
	await(t, "the request", func() bool {
		code, _ := nodes[1].call("PUT", "/admin/loggers/root?scope=cluster", `{"level":"debug"}`)
		return code == 204
	})
	for _, n := range nodes {
		await(t, "the level", func() bool {
			_, text := n.call("GET", "/admin/loggers/root", "")
			return strings.Contains(text, `"level":"DEBUG"`)
		})
	}
}

// Any worker says what happened to the tasks of a connector, wherever they are.
func TestWorkersExplainEachOthersTasks(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	nodes := []*node{start(t, c, shared()), start(t, c, shared())}
	nodes[0].put("lost", map[string]string{"connector.class": "FileStreamSink", "topics": "words", "tasks.max": "2", "file": filepath.Join(t.TempDir(), "missing", "out")})
	for _, n := range nodes {
		await(t, "what happened to both tasks", func() bool {
			_, text := n.call("GET", "/connectors/lost/explain", "")
			return strings.Contains(text, "lost-0: it failed") && strings.Contains(text, "lost-1: it failed")
		})
	}
}
