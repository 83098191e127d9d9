package worker_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

// tally is a transform that counts records, and as failed those with the value "bad".
type tally struct{ seen, failed, closed atomic.Int64 }

func (c *tally) Apply(r *connect.Record) (bool, error) {
	if c.seen.Add(1); r.Value.Text() == "bad" {
		c.failed.Add(1)
	}
	return true, nil
}

func (c *tally) Counts() map[string]int64 {
	return map[string]int64{`check "a"`: c.seen.Load(), `check "a" failed`: c.failed.Load(), "other failed": 0}
}

func (c *tally) Close() error { c.closed.Add(1); return nil }

func TestTransformsAreCountedAndClosed(t *testing.T) {
	var one tally
	n := start(t, kafkatest.Start(t), nil, connect.TransformClass{Class: "com.example.Tally", Version: "1",
		New: func(connect.Config) (connect.Transform, error) { return &one, nil }})
	file := filepath.Join(t.TempDir(), "in")
	if err := os.WriteFile(file, []byte("good\nbad\ngood\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.put("in", map[string]string{"connector.class": "FileStreamSource", "file": file, "topic": "t", "transforms": "x", "transforms.x.type": "Tally"})
	await(t, "the finding", func() bool {
		_, text := n.call("GET", "/connectors/in/explain", "")
		return strings.Contains(text, `In the transform x, check \"a\" failed for 1 of 3 events`) && !strings.Contains(text, "other")
	})
	const want = `kafka_connect_transform_events_total{connector="in",task="0",transform="x",count="check \"a\" failed"} 1`
	if _, text := n.call("GET", "/metrics", ""); !strings.Contains(text, want) || one.closed.Load() != 1 { // by the validation
		t.Errorf("closed %d times; the metrics lack %s:\n%s", one.closed.Load(), want, text)
	}
	n.call("DELETE", "/connectors/in", "")
	await(t, "the transform to be closed", func() bool { return one.closed.Load() == 2 })
}
