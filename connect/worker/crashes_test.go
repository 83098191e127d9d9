package worker_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAConnectorThatRanAtRepeatedCrashesStartsPaused(t *testing.T) {
	c, file, log := kafkatest.Start(t), filepath.Join(t.TempDir(), "crashes"), new(logBuffer)
	var opened atomic.Int64
	source := idleSource()
	source.Open = func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
		opened.Add(1)
		return idle{}, nil
	}
	var reviewed atomic.Int64
	source.Config = append(source.Config, connect.Optional("list", "", "A file.", connect.RefuseIf(func(connect.Config) error {
		reviewed.Add(1)
		return nil
	})))
	props := map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets"), "worker.crash.file": file}
	boot := func(state string) *node {
		n := start(t, c, props, source, log.attach)
		n.put("a", map[string]string{"connector.class": source.Class, "list": "a"})
		await(t, state, func() bool {
			_, status := n.call("GET", "/connectors/a/status", "")
			return strings.Contains(status, state)
		})
		return n
	}
	for i := range int64(3) {
		n := boot("RUNNING")
		await(t, "the task", func() bool { return opened.Load() == i+1 })
		left := read(file) // what a crash would leave
		if n.Close(); read(file) != "" {
			t.Fatalf("a clean stop leaves %s", read(file))
		}
		if err := os.WriteFile(file, []byte(left), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	boot("PAUSED").Close() // it stays held back after a clean stop
	n := boot("PAUSED")
	before := reviewed.Load()
	const why = "crashed or was killed 3 times in a row"
	if _, explained := n.call("GET", "/connectors/a/explain", ""); !strings.Contains(explained, why) || !log.has(why) || opened.Load() != 3 {
		t.Fatalf("it was opened %d times, and explain says %s", opened.Load(), explained)
	}
	if reviewed.Load() != before {
		t.Error("explain has read the files of the connector")
	}
	await(t, "the stop", func() bool {
		status, _ := n.call("PUT", "/connectors/a/stop", "")
		return status < 300
	})
	await(t, "STOPPED", func() bool {
		_, status := n.call("GET", "/connectors/a/status", "")
		return strings.Contains(status, "STOPPED")
	})
	await(t, "the resume", func() bool {
		status, _ := n.call("PUT", "/connectors/a/resume", "")
		return status < 300
	})
	await(t, "the resumed task", func() bool { return opened.Load() == 4 })
	if _, explained := n.call("GET", "/connectors/a/explain", ""); strings.Contains(explained, why) {
		t.Errorf("after the resume: %s", explained)
	}
}
