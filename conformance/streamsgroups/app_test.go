package streamsgroups

import (
	"bufio"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

//go:embed App.java
var source []byte

// within bounds each wait: a Java program takes long to start on a busy machine.
const within = 3 * time.Minute

// news wakes the tests that wait for a condition.
type news struct {
	mu      sync.Mutex
	changed chan struct{} // closed, and replaced, with every change
}

func newNews() *news { return &news{changed: make(chan struct{})} }

// note changes what the news are about.
func (n *news) note(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

// await waits until something holds. show says what there is when it does not.
func (n *news) await(t *testing.T, what string, holds func() bool, show func() string) {
	t.Helper()
	patience := time.After(within)
	for {
		n.mu.Lock()
		good, changed := holds(), n.changed
		n.mu.Unlock()
		if good {
			return
		}
		select {
		case <-changed:
		case <-patience:
			n.mu.Lock()
			defer n.mu.Unlock()
			t.Fatalf("after %v: not %s; %s", within, what, show())
		}
	}
}

// instances are what the processes have printed last, by instance and word: state, tasks, failed, closed.
type instances struct {
	*news
	last map[string]map[string]string
}

// process is one that runs instances.
type process struct {
	*instances
	in   io.WriteCloser
	kill func()
}

func (i *instances) launch(t *testing.T, addr string) *process {
	t.Helper()
	dir := t.TempDir()
	program := filepath.Join(dir, "App.java")
	if err := os.WriteFile(program, source, 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("java", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", oracle.ClassPath(t, "streams"), program, addr, filepath.Join(dir, "state"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var problems strings.Builder
	cmd.Stderr = &problems
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			instance, rest, _ := strings.Cut(lines.Text(), " ")
			word, value, _ := strings.Cut(rest, " ")
			i.note(func() {
				if i.last[instance] == nil {
					i.last[instance] = map[string]string{}
				}
				i.last[instance][word] = value
			})
		}
		cmd.Wait()
	}()
	kill := func() { cmd.Process.Kill(); <-ended }
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the process said:\n%s", problems.String())
		}
		in.Close()
		select {
		case <-ended:
		case <-time.After(within):
			kill()
			testrun.TimedOut(t, "the instances did not close within %v", within)
		}
	})
	return &process{i, in, kill}
}

func (p *process) start(t *testing.T, instance, application, topology string, settings ...string) {
	t.Helper()
	p.note(func() { delete(p.last, instance) })
	if _, err := fmt.Fprintln(p.in, "start", instance, application, topology, strings.Join(settings, " ")); err != nil {
		t.Fatal(err)
	}
}

// stop closes an instance, and waits for it.
func (p *process) stop(t *testing.T, instance string) {
	t.Helper()
	fmt.Fprintln(p.in, "stop", instance)
	p.await(t, instance+" closed", func() bool { _, closed := p.last[instance]["closed"]; return closed })
}

func (i *instances) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	i.news.await(t, what, holds, func() string { return fmt.Sprint(maps.Clone(i.last)) })
}

// tasks waits until instances have so many active tasks and standby tasks each.
func (i *instances) tasks(t *testing.T, active, standby int, names ...string) {
	t.Helper()
	i.await(t, fmt.Sprintf("%d active tasks and %d standby tasks at each of %v", active, standby, names), func() bool {
		for _, name := range names {
			tasks := i.last[name]["tasks"]
			if strings.Count(tasks, "active:") != active || strings.Count(tasks, "standby:") != standby {
				return false
			}
		}
		return true
	})
}
