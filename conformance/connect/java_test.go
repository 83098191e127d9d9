package connect

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
)

// javaPageBlock returns the first block of the page on Java's connectors that has a language.
func javaPageBlock(t *testing.T, language string) string {
	page, err := os.ReadFile("../../docs/connect/java.md")
	_, block, found := strings.Cut(string(page), "```"+language+"\n")
	if !found {
		t.Fatalf("the page has no block of %s: %v", language, err)
	}
	block, _, _ = strings.Cut(block, "```")
	return block
}

// command runs `millrace connect` against the worker.
func (w *worker) command(args ...string) string {
	w.t.Helper()
	out, errOut, err := node.Run(w.t, "", append([]string{"connect", "--url", "http://" + w.addr}, args...)...)
	if err != nil {
		w.t.Fatalf("connect %s: %v\n%s%s", strings.Join(args, " "), err, out, errOut)
	}
	return out
}

// appendLines adds numbered lines to a file until the returned function is called, which returns all of them.
func appendLines(t *testing.T, name string) (stop func() string) {
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	end, all := make(chan struct{}), make(chan string)
	go func() {
		var text strings.Builder
		for n := 0; ; n++ {
			select {
			case <-end:
				f.Close()
				all <- text.String()
				return
			case <-time.After(5 * time.Millisecond):
				fmt.Fprintln(f, n)
				fmt.Fprintln(&text, n)
			}
		}
	}()
	stop = sync.OnceValue(func() string { close(end); return <-all })
	t.Cleanup(func() { stop() })
	return stop
}

// Java's worker runs from the page's file. A source and a sink move from it to our worker and back while lines arrive.
func TestConnectorsMoveFromJavaAndBack(t *testing.T) {
	bootstrap, dir := node.Start(t, nil).Addr, t.TempDir()
	var page, converters []string
	for line := range strings.Lines(javaPageBlock(t, "properties")) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); {
		case key == "plugin.path":
			page = append(page, key, t.TempDir())
		case strings.Contains(key, ".converter"):
			converters = append(converters, key, value)
		case key != "bootstrap.servers" && key != "listeners":
			page = append(page, key, value)
		}
	}
	java, ours := start(t, true, bootstrap, "", append(page, converters...)...), start(t, false, bootstrap, "ours", converters...)
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	written := appendLines(t, in)
	java.command("create", "source", "connector.class=FileStreamSource", "file="+in, "topic=lines")
	java.command("create", "sink", "connector.class=FileStreamSink", "file="+out, "topics=lines")
	copied := func() string { b, _ := os.ReadFile(out); return string(b) }
	flows := func() {
		before := len(copied())
		java.await("more lines", func() bool { return len(copied()) > before+200 })
	}
	flows()
	checked := java.command("check", "--same-converters", "--to", "http://"+ours.addr)
	if want := "sink FileStreamSink yes yes source FileStreamSource yes yes"; !strings.HasSuffix(strings.Join(strings.Fields(checked), " "), want) {
		t.Errorf("check printed:\n%s", checked)
	}
	for _, way := range [][2]*worker{{java, ours}, {ours, java}} {
		for _, name := range []string{"source", "sink"} {
			way[0].command("move", name, "--same-converters", "--settle", "300ms", "--to", "http://"+way[1].addr)
			way[1].await(name, func() bool { return way[1].states(name) == "RUNNING RUNNING" })
			if got := way[0].states(name); got != "STOPPED" {
				t.Errorf("%s is %s on %s", name, got, way[0].name)
			}
		}
		flows()
	}
	want := written()
	java.await("the last line", func() bool { return strings.HasSuffix(copied(), want[len(want)-20:]) })
	if got := copied(); got != want {
		t.Errorf("%d bytes came, %d were written", len(got), len(want))
	}
}

// Our worker has its file connectors turned off, so only Java's can run the source. It shares a group with Java's under either leader.
func TestOurWorkerTakesNoConnectorFromJava(t *testing.T) {
	bootstrap, file := node.Start(t, nil).Addr, filepath.Join(t.TempDir(), "in")
	appendLines(t, file)
	java := start(t, true, bootstrap, "mixed", "heartbeat.interval.ms", "200")
	ours := start(t, false, bootstrap, "mixed", "heartbeat.interval.ms", "200", "file.connectors.directories", "none")
	ours.AwaitOutput(t, "The worker runs", patience)
	names := []string{"a", "b"} // Java's leader would give one to each worker
	onJava := func() bool {
		_, all := java.call("GET", "/connectors?expand=status", "")
		return strings.Count(fmt.Sprint(all), "state:RUNNING") == 2*len(names) && !strings.Contains(fmt.Sprint(all), ours.addr)
	}
	for _, name := range names {
		java.command("create", name, "connector.class=FileStreamSource", "file="+file, "topic="+name)
	}
	ours.AwaitOutput(t, "waits outside its group", patience)
	java.await("both connectors", onJava)
	if strings.Contains(ours.Output(), "a task has failed") {
		t.Errorf("our worker was given a connector:\n%s", ours.Output())
	}

	if err := java.Stop(t, patience); err != nil {
		t.Logf("%s ended with %v", java.name, err)
	}
	ours.await("the failure", func() bool { return ours.states("a") == "FAILED FAILED" })
	java = start(t, true, bootstrap, "mixed", "heartbeat.interval.ms", "200")
	java.await("both connectors, from our leader", onJava)
}
