package worker_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

// learner has connectors that store the setting "learn" as a fact, and note which fact each configuration has found.
type learner struct {
	t     *testing.T
	found sync.Map // by the setting "learn"
}

type lesson struct{ Text string }

var (
	keyLearn  = connect.Optional("learn", "", "What the task stores.")
	keySystem = connect.Optional("system", "", "The system of the fact.")
)

func lessons(c connect.Config) connect.Facts[lesson] {
	return connect.Facts[lesson]{Kind: "lesson", System: keySystem.Get(c)}
}

func (l *learner) validate(ctx context.Context, c connect.Config) []connect.KeyError {
	if err := lessons(c).Store(ctx, "table", lesson{"validated"}); !errors.Is(err, connect.ErrFactsReadOnly) {
		l.t.Errorf("a validation that stores a fact gets %v", err)
	}
	known, _, err := lessons(c).Load(ctx, "table")
	if err != nil {
		l.t.Error(err)
	}
	l.found.LoadOrStore("validation of "+keyLearn.Get(c), known.Text)
	return nil
}

func (l *learner) open(ctx context.Context, c connect.Config) error {
	known, _, errLoad := lessons(c).Load(ctx, "table")
	err := errors.Join(errLoad, lessons(c).Store(ctx, "table", lesson{keyLearn.Get(c)}),
		lessons(c).Store(ctx, "dropped", lesson{}), lessons(c).Forget(ctx, "dropped"))
	all, errAll := lessons(c).All(ctx)
	if err := errors.Join(err, errAll); err != nil {
		return err
	}
	if !maps.Equal(all, map[string]lesson{"table": {keyLearn.Get(c)}}) {
		l.t.Errorf("after storing %s, the facts are %v", keyLearn.Get(c), all)
	}
	l.found.LoadOrStore(keyLearn.Get(c), known.Text)
	return nil
}

func (*learner) Poll(context.Context) ([]connect.SourceRecord, error) { return nil, io.EOF }
func (*learner) Put(context.Context, []connect.SinkRecord) error      { return nil }

func (l *learner) plugins() []any {
	def := connect.ConfigDef{keyLearn, keySystem}
	return []any{
		connect.Source{Class: "test.LearningSource", Config: def, Validate: l.validate,
			Open: func(ctx context.Context, c connect.Config, _ *connect.SourceContext) (connect.SourceTask, error) {
				return l, l.open(ctx, c)
			}},
		connect.Sink{Class: "test.LearningSink", Config: def, Validate: l.validate,
			Open: func(ctx context.Context, c connect.Config, _ *connect.SinkContext) (connect.SinkTask, error) {
				return l, l.open(ctx, c)
			}},
	}
}

func TestFactsSurviveAndStayWithTheirOwner(t *testing.T) {
	t.Parallel()
	distributed := map[string]string{"group.id": "workers", "config.storage.topic": "configs", "offset.storage.topic": "offsets",
		"status.storage.topic": "statuses", "config.storage.replication.factor": "1", "offset.storage.replication.factor": "1",
		"status.storage.replication.factor": "1", "offset.storage.partitions": "2", "status.storage.partitions": "1"}
	exact := maps.Clone(distributed)
	exact["exactly.once.source.support"] = "enabled"
	standalone := map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets")}
	for mode, props := range map[string]map[string]string{"standalone": standalone, "distributed": distributed, "exactly once": exact} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c, l := kafkatest.Start(t), &learner{t: t}
			n := start(t, c, props, l.plugins()...)
			expect := func(learn, want string) {
				t.Helper()
				await(t, "the task that learns "+learn, func() bool { _, opened := l.found.Load(learn); return opened })
				for _, reader := range []string{learn, "validation of " + learn} {
					if got, _ := l.found.Load(reader); got != want {
						t.Errorf("%s: found %q, want %q", reader, got, want)
					}
				}
			}
			put := func(name, class, system, learn string) {
				config := map[string]string{"connector.class": "test.Learning" + class, "system": system, "learn": learn}
				if class == "Sink" {
					config["topics"] = "nothing"
				}
				n.put(name, config)
			}
			put("a", "Source", "shop", "first")
			expect("first", "")

			n.call("PUT", "/connectors/a/stop", "")
			await(t, "the reset", func() bool { code, _ := n.call("DELETE", "/connectors/a/offsets", ""); return code == 200 })
			if _, text := n.call("GET", "/connectors/a/offsets", ""); strings.Contains(text, "lesson") {
				t.Errorf("a fact is among the offsets: %s", text)
			}
			put("a", "Source", "shop", "after a reset")
			n.call("PUT", "/connectors/a/resume", "")
			expect("after a reset", "first")

			n.Close()
			n = start(t, c, props, l.plugins()...)
			put("a", "Source", "shop", "on another worker")
			expect("on another worker", "after a reset")

			put("b", "Source", "shop", "another name")
			expect("another name", "")
			put("a", "Source", "bank", "another system")
			expect("another system", "")
			n.call("DELETE", "/connectors/a", "")
			put("a", "Sink", "shop", "another class")
			expect("another class", "")
			put("a", "Sink", "shop", "a changed sink")
			expect("a changed sink", "another class")
		})
	}
}
