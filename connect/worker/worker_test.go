package worker_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

const testTimeout = time.Minute

// await waits until f returns true.
func await(t *testing.T, what string, f func() bool) {
	t.Helper()
	testrun.Await(t, testTimeout, what, f)
}

type testLog struct{ t *testing.T }

func (l testLog) Write(b []byte) (int, error) {
	l.t.Logf("%s", bytes.TrimSpace(b))
	return len(b), nil
}

// node is a worker with its REST API.
type node struct {
	t *testing.T
	*worker.Worker
	url string
}

// start starts a worker. A function among the plugins changes what it is made of.
func start(t *testing.T, c *kafkatest.Cluster, props map[string]string, plugins ...any) *node {
	t.Helper()
	t.TempDir() // the first call registers the removal of all directories, which must follow the end of the tasks that write there
	all := map[string]string{
		"bootstrap.servers": strings.Join(c.Addrs(), ","), "offset.flush.interval.ms": "100",
		"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
	}
	for key, value := range props {
		all[key] = value
	}
	var w *worker.Worker
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { w.Handler().ServeHTTP(rw, r) }))
	made := worker.Config{Properties: all, Address: server.Listener.Addr().String(),
		Log: slog.New(slog.NewTextHandler(testLog{t}, nil)), Kafka: []kgo.Opt{kgo.Dialer(c.Dialer())}}
	for _, p := range plugins {
		if change, is := p.(func(*worker.Config)); is {
			change(&made)
			continue
		}
		made.Plugins = append(made.Plugins, p)
	}
	var err error
	w, err = worker.New(made)
	if err != nil {
		t.Fatal(err)
	}
	server.Start()
	if err := w.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	n := &node{t, w, server.URL}
	t.Cleanup(func() { w.Close(); server.Close() })
	return n
}

// call sends a request and returns the status and the JSON.
func (n *node) call(method, path string, body string) (int, string) {
	n.t.Helper()
	r, err := http.NewRequest(method, n.url+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

func (n *node) put(name string, props map[string]string) {
	n.t.Helper()
	b, _ := json.Marshal(props)
	if code, text := n.call("PUT", "/connectors/"+name+"/config", string(b)); code != 201 && code != 200 {
		n.t.Fatalf("PUT %s: %d %s", name, code, text)
	}
}

func lines(from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&b, "line %d\n", i)
	}
	return b.String()
}

func read(name string) string {
	b, _ := os.ReadFile(name)
	return string(b)
}

func TestFileToTopicToFile(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	if err := os.WriteFile(in, []byte(lines(0, 1000)), 0o600); err != nil {
		t.Fatal(err)
	}
	props := map[string]string{"offset.storage.file.filename": filepath.Join(dir, "offsets")}
	n := start(t, c, props)
	n.put("source", map[string]string{"connector.class": "FileStreamSource", "file": in, "topic": "lines"})
	n.put("sink", map[string]string{"connector.class": "FileStreamSink", "file": out, "topics": "lines"})
	await(t, "the lines", func() bool { return read(out) == lines(0, 1000) })

	// A second worker goes on where the first stopped.
	await(t, "the position", func() bool { return strings.Contains(read(props["offset.storage.file.filename"]), "position") })
	n.Close()
	f, err := os.OpenFile(in, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(lines(1000, 1500)); err != nil {
		t.Fatal(err)
	}
	n = start(t, c, props)
	n.put("source", map[string]string{"connector.class": "FileStreamSource", "file": in, "topic": "lines"})
	n.put("sink", map[string]string{"connector.class": "FileStreamSink", "file": out, "topics": "lines"})
	await(t, "the new lines", func() bool { return len(read(out)) >= len(lines(0, 1500)) })
	if got := read(out); got != lines(0, 1500) {
		t.Errorf("%d bytes, want %d", len(got), len(lines(0, 1500)))
	}
}
