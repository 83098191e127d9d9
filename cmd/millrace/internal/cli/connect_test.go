package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// connectTerminal is a terminal: what a person types, or reads.
type connectTerminal struct{ bytes.Buffer }

func (*connectTerminal) Terminal() bool { return true }

func TestConnectDeleteAsksOnATerminal(t *testing.T) {
	var deleted atomic.Bool
	worker := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { deleted.Store(r.Method == http.MethodDelete) }))
	defer worker.Close()
	for _, test := range []struct {
		answer, flag  string
		asks, deletes bool
	}{{"n\n", "--yes=false", true, false}, {"y\n", "--yes=false", true, true}, {"", "--yes", false, true}} {
		var in, errs connectTerminal
		in.WriteString(test.answer)
		deleted.Store(false)
		code := Main([]string{"millrace", "connect", "--url", worker.URL, "delete", "lines", test.flag}, &in, io.Discard, &errs)
		if asked := strings.Contains(errs.String(), "Delete the connector lines"); asked != test.asks || deleted.Load() != test.deletes || (code == 0) != test.deletes {
			t.Errorf("%+v: code %d, deleted %v, %q", test, code, deleted.Load(), errs.String())
		}
	}
}

// What a new user does: a file goes into a topic and out into another file, and goes on when the node has started again.
func TestUpCopiesFiles(t *testing.T) {
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	if err := os.WriteFile(in, []byte("one\ntwo\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	begin := func() (url string, stop func() error) {
		up, ended, stop := start(t, "up", "--data-dir", filepath.Join(dir, "data"), "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--connect", "127.0.0.1:0", "--console", "off")
		up.Await(t, "Ctrl-C stops it.", ended)
		_, rest, _ := strings.Cut(up.String(), "Connectors     ")
		url, _, _ = strings.Cut(rest, "\n")
		return url, stop
	}
	await := func(want string) {
		t.Helper()
		for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			if b, _ := os.ReadFile(out); string(b) == want {
				return
			}
			if time.Now().After(deadline) {
				b, _ := os.ReadFile(out)
				testrun.TimedOut(t, "the file has %q, want %q", b, want)
			}
		}
	}
	url, stop := begin()
	run := func(want string, args ...string) {
		t.Helper()
		code, stdout, stderr := millrace(t, append([]string{"connect", "--url", url}, args...)...)
		if code != 0 || !strings.Contains(stdout, want) {
			t.Errorf("%v: code %d, %q, %q; want %q", args, code, stdout, stderr, want)
		}
	}
	run("Connector source is configured", "create", "source", "connector.class=FileStreamSource", "file="+in, "topic=lines")
	run("Connector sink is configured", "create", "sink", "connector.class=FileStreamSink", "file="+out, "topics=lines")
	await("one\ntwo\n")
	run("sink", "list")
	run("task 0", "status", "source")
	run("It runs", "explain", "source")
	run("FileStreamSinkConnector", "plugins")
	run("is configured", "create", "careful", "connector.class=FileStreamSink", "file="+out+"2", "topics=lines", "errors.tolerance=all",
		"errors.deadletterqueue.topic.name=refused", "errors.deadletterqueue.topic.replication.factor=1")
	run("Records put back: none.", "replay", "careful")
	run("Deleted", "delete", "careful")
	const warning = "Warning: batch.sice is unknown and has no effect. The nearest known key is batch.size.\n"
	if code, _, stderr := millrace(t, "connect", "--url", url, "create", "typo", "connector.class=FileStreamSource", "file="+in, "topic=other", "batch.sice=1"); code != 0 || stderr != warning {
		t.Errorf("code %d, %q", code, stderr)
	}
	run("batch.sice is unknown", "explain", "typo")
	run("Deleted", "delete", "--yes", "typo")
	run("`millrace connect status 'my source'`", "create", "my source", "connector.class=FileStreamSource", "file="+in, "topic=other")
	run("Deleted", "delete", "--yes", "my source")
	run("Paused connector sink.", "pause", "sink")
	run("Resumed connector sink.", "resume", "sink")
	if code, _, stderr := millrace(t, "connect", "--url", url, "status", "none"); code != 1 || !strings.Contains(stderr, "No status found for connector none") {
		t.Errorf("code %d, %q", code, stderr)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(in, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString("three\n"); err != nil {
		t.Fatal(err)
	}
	_, stop = begin() // nobody asks for the connectors: they come by themselves
	await("one\ntwo\nthree\n")
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}
