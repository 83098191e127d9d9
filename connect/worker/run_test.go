package worker_test

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// stuck is a source whose tasks don't stop before they may.
type stuck struct {
	may                 chan struct{}
	opened, open, twice atomic.Int64
}

func (s *stuck) Poll(context.Context) ([]connect.SourceRecord, error) {
	<-s.may
	return nil, io.EOF
}

func (s *stuck) Close() error {
	s.open.Add(-1)
	return nil
}

// A task that hangs when it has to stop keeps all later runs of it waiting, also when one of these was stopped meanwhile.
func TestATaskNeverRunsTwiceAtOnce(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := &stuck{may: make(chan struct{})}
	class := connect.Source{Class: "com.example.Stuck", Version: "1", Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
		if s.opened.Add(1); s.open.Add(1) > 1 {
			s.twice.Add(1)
		}
		return s, nil
	}}
	n := start(t, kafkatest.Start(t), map[string]string{"task.shutdown.graceful.timeout.ms": "0"}, class)
	release := sync.OnceFunc(func() { close(s.may) })
	t.Cleanup(release) // or the worker waits for the task
	n.put("stuck", map[string]string{"connector.class": "Stuck"})
	await(t, "the task", func() bool { return s.opened.Load() == 1 })
	for _, waits := range []string{"which has not ended", "which has not ended, 2 times"} {
		if code, text := n.call("POST", "/connectors/stuck/restart?includeTasks=true", ""); code != 202 {
			t.Fatalf("restart: %d %s", code, text)
		}
		await(t, "a run that waits", func() bool {
			_, text := n.call("GET", "/connectors/stuck/explain", "")
			return strings.Contains(text, waits) || s.twice.Load() > 0
		})
	}
	release()
	await(t, "the next run", func() bool { return s.opened.Load() == 2 })
	if s.twice.Load() > 0 {
		t.Error("the task ran twice at once")
	}
}

// lingering is a source whose task is slow to end.
type lingering struct{ logged, may chan struct{} }

func (l lingering) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	<-ctx.Done()
	close(l.logged)
	<-l.may
	return nil, io.EOF
}

// A stopped connector without tasks has its final offsets, so connect move may copy them.
func TestAStoppedTaskHasAStatusUntilItEnds(t *testing.T) {
	l := lingering{make(chan struct{}), make(chan struct{})}
	class := connect.Source{Class: "com.example.Lingering", Version: "1",
		Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
			return l, nil
		}}
	n := start(t, kafkatest.Start(t), map[string]string{"task.shutdown.graceful.timeout.ms": "600000"}, class)
	release := sync.OnceFunc(func() { close(l.may) })
	t.Cleanup(release)
	hasTask := func() bool {
		code, _ := n.call("GET", "/connectors/slow/tasks/0/status", "")
		return code == 200
	}
	n.put("slow", map[string]string{"connector.class": "Lingering"})
	await(t, "the task", hasTask)
	n.call("PUT", "/connectors/slow/stop", "")
	<-l.logged
	n.call("PUT", "/connectors/slow/stop", "") // the worker answers when it has acted on the first
	if !hasTask() {
		t.Error("the task has no status, and has not ended")
	}
	release()
	await(t, "the end of the task", func() bool { return !hasTask() })
}
