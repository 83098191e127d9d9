package worker_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// The leader removes the statuses of what is not configured any more. It lacks the class here, so the task runs on the other worker.
func TestATaskOnAnotherWorkerHasAStatusUntilItEnds(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	classOf := func(l lingering) connect.Source {
		return connect.Source{Class: "com.example.Lingering", Version: "1",
			Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
				return l, nil
			}}
	}
	quick, slow := lingering{make(chan struct{}), make(chan struct{})}, lingering{make(chan struct{}), make(chan struct{})}
	close(quick.may)
	c, settings := kafkatest.Start(t), shared("task.shutdown.graceful.timeout.ms", "600000")
	runsOn := func(asked, n *node) bool {
		tasks := asked.status("slow").Tasks
		return len(tasks) == 1 && tasks[0].State == "RUNNING" && "http://"+tasks[0].Worker == n.url
	}
	first := start(t, c, settings, classOf(quick))
	first.put("slow", map[string]string{"connector.class": "Lingering"})
	await(t, "the task", func() bool { return runsOn(first, first) })
	leader := start(t, c, settings)
	first.Close()
	await(t, "the next leader", func() bool { return leader.status("slow").Connector.State == "FAILED" })
	other := start(t, c, settings, classOf(slow))
	release := sync.OnceFunc(func() { close(slow.may) })
	t.Cleanup(release)
	await(t, "the task to return", func() bool { return runsOn(leader, other) })

	hasTask := func() bool {
		code, _ := leader.call("GET", "/connectors/slow/tasks/0/status", "")
		return code == 200
	}
	leader.call("PUT", "/connectors/slow/stop", "")
	<-slow.logged
	for until := time.Now().Add(1500 * time.Millisecond); time.Now().Before(until); time.Sleep(50 * time.Millisecond) { // two sweeps
		if !hasTask() {
			t.Fatal("the task has no status, and has not ended")
		}
	}
	release()
	await(t, "the end of the task", func() bool { return !hasTask() })
}
