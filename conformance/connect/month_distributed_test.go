package connect

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A group of workers copies growing files into topics, and the topics to an HTTP endpoint. After every step the topics have each line
// once and in order, the endpoint has each line, and all workers report that all tasks run. LONG adds exactly-once sources and failures.
func TestAMonthOfDistributedConnect(t *testing.T) {
	t.Run("at least once", func(t *testing.T) {
		t.Parallel()
		startWorkerMonth(t, "disabled").routine()
	})
	t.Run("exactly once", func(t *testing.T) {
		testrun.NeedsLong(t)
		t.Parallel()
		m := startWorkerMonth(t, "enabled")
		m.routine()
		m.failures()
	})
}

func (m *workerMonth) routine() {
	m.step("a deployment", m.deploy)
	m.step("the same deployment again, and compaction", func() {
		m.deploy()
		if out, errOut, err := node.Run(m.t, "", "topic", "compact", "connect-configs", "connect-offsets", "connect-status", "-b", m.broker.Addr); err != nil {
			m.t.Fatal(out, errOut, err)
		}
	})
	m.step("scaling up", func() {
		m.addWorker()
		m.addWorker()
	})
	m.step("rolling restarts", func() {
		for range m.workers {
			m.removeWorker()
			m.addWorker()
		}
	})
	m.step("a rotated secret", func() { // each task has a partition here, so no idle one can still have the old token
		m.must(os.WriteFile(m.secrets+".new", []byte("token=new-token\n"), 0o600))
		m.must(os.Rename(m.secrets+".new", m.secrets))
		m.workers[0].await("the new token", func() bool { return m.endpoint.has(m.lastLines(), "Bearer new-token") })
		m.endpoint.revoke("Bearer old-token")
	})
	for _, tasks := range []int{1, 4} {
		m.step("a changed tasks.max", func() {
			m.tasks = tasks
			m.putSink("/first")
		})
	}
	m.step("an edit of a paused connector", func() {
		m.request("PUT", "sink/pause", "")
		m.awaitState("sink", "PAUSED", m.tasks)
		m.putSink("/second")
		backlog := m.awaitBacklog()
		m.request("PUT", "sink/resume", "")
		m.awaitDelivery()
		if !m.endpoint.has(backlog, "/second") {
			m.t.Fatal("the backlog went to the old destination")
		}
	})
	m.step("an edit that is undone at once", func() {
		m.putSink("/mistake")
		m.putSink("/second")
		m.awaitBacklog()
		m.workers[0].await("the right destination", func() bool { return m.endpoint.has(m.lastLines(), "/second") })
	})
	m.step("a recreated connector", func() {
		m.request("DELETE", "sink", "")
		m.request("DELETE", m.reader.topics[0], "")
		m.tasks = 2
		m.deploy()
	})
	m.step("scaling down", m.removeWorker)
}

func (m *workerMonth) failures() {
	m.step("a suspended worker", func() {
		suspended := m.workers[0]
		m.workers = m.workers[1:]
		m.must(suspended.Signal(syscall.SIGSTOP))
		m.lastLines()
		m.must(suspended.Signal(syscall.SIGCONT))
		m.workers = append(m.workers, suspended)
	})
	m.step("a killed worker", func() {
		m.workers[0].Kill()
		m.workers = m.workers[1:]
		m.addWorker()
	})
	m.step("steady traffic", func() {
		for began := time.Now(); time.Since(began) < 70*time.Second; { // a stalled connector becomes a finding after a minute
			m.lastLines()
		}
	})
}

// lineEndpoint is the sink's destination.
type lineEndpoint struct {
	url string

	mu      sync.Mutex
	lines   map[int64]string // the path and the credentials of each line's first delivery
	revoked string
}

func (e *lineEndpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	credentials := r.Header.Get("Authorization")
	e.mu.Lock()
	defer e.mu.Unlock()
	if err != nil || credentials == e.revoked {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	delivery := r.URL.Path + " " + credentials
	for line := range strings.SplitSeq(string(body), ",") {
		if n, err := strconv.ParseInt(line, 10, 64); err == nil && e.lines[n] == "" {
			e.lines[n] = delivery
		}
	}
}

func (e *lineEndpoint) revoke(credentials string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.revoked = credentials
}

// has reports whether all lines came with a path or with credentials.
func (e *lineEndpoint) has(lines []int64, with string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, n := range lines {
		if !strings.Contains(e.lines[n], with) {
			return false
		}
	}
	return true
}

type workerMonth struct {
	t        *testing.T
	broker   *node.Node
	settings []string
	workers  []*worker // the oldest first
	secrets  string
	tasks    int // of the sink
	writers  *writers
	reader   *reader
	endpoint *lineEndpoint
	verified []int64 // by file: how many lines the endpoint is known to have
}

func startWorkerMonth(t *testing.T, exactlyOnce string) *workerMonth {
	dir, topics := t.TempDir(), []string{"lines-0", "lines-1", "lines-2"}
	m := &workerMonth{t: t, broker: node.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "0"}), tasks: 3,
		secrets: filepath.Join(dir, "secrets"), endpoint: &lineEndpoint{lines: map[int64]string{}}, verified: make([]int64, len(topics))}
	m.must(os.WriteFile(m.secrets, []byte("token=old-token\n"), 0o600))
	server := httptest.NewServer(m.endpoint)
	t.Cleanup(server.Close)
	m.endpoint.url = server.URL

	client, err := kgo.NewClient(kgo.SeedBrokers(m.broker.Addr), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	m.must(err)
	t.Cleanup(client.Close)
	_, err = kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, topics...)
	m.must(err)
	client.AddConsumeTopics(topics...)
	m.reader = &reader{t, client, topics, map[string]int64{}, func(connector string) string { return m.workers[0].states(connector) }}
	var files []string
	for _, topic := range topics {
		files = append(files, filepath.Join(dir, topic))
	}
	m.writers = write(t, files)
	t.Cleanup(func() {
		close(m.writers.stop)
		m.must(<-m.writers.done)
	})

	shipped, err := os.ReadFile("../../docs/examples/connect.properties")
	m.must(err)
	for line := range strings.Lines(string(shipped)) {
		if key, value, is := strings.Cut(strings.TrimSpace(line), "="); is && key[0] != '#' && key != "listeners" {
			m.settings = append(m.settings, key, value)
		}
	}
	m.settings = append(m.settings, "bootstrap.servers", m.broker.Addr, "file.connectors.directories", dir, "exactly.once.source.support", exactlyOnce,
		"config.providers", "file", "config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider",
		"offset.flush.interval.ms", "60000", // the default, so a task that moves depends on the commit at its stop
		"scheduled.rebalance.max.delay.ms", "2000", "heartbeat.interval.ms", "300",
		"consumer.heartbeat.interval.ms", "300", "consumer.session.timeout.ms", "10000")
	m.addWorker()
	return m
}

func (m *workerMonth) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *workerMonth) addWorker() {
	w := start(m.t, false, m.broker.Addr, "connect-cluster", m.settings...)
	w.await("its membership", func() bool {
		status, _ := w.call("GET", "/health", "")
		return status == http.StatusOK
	})
	m.workers = append(m.workers, w)
}

func (m *workerMonth) removeWorker() {
	m.must(m.workers[0].Stop(m.t, patience))
	m.workers = m.workers[1:]
}

// request asks the newest worker, which usually forwards to the leader.
func (m *workerMonth) request(method, path, body string) {
	if status, answer := m.workers[len(m.workers)-1].call(method, "/connectors/"+path, body); status >= 300 {
		m.t.Fatalf("%s %s: %d %v", method, path, status, answer)
	}
}

func (m *workerMonth) put(name string, config map[string]string) {
	config["value.converter"] = "org.apache.kafka.connect.storage.StringConverter"
	body, err := json.Marshal(config)
	m.must(err)
	m.request("PUT", name+"/config", string(body))
}

func (m *workerMonth) putSink(path string) {
	m.put("sink", map[string]string{"connector.class": "HttpSinkConnector", "topics": strings.Join(m.reader.topics, ","),
		"tasks.max": strconv.Itoa(m.tasks), "http.api.url": m.endpoint.url + path, "batch.max.size": "500",
		"auth.type": "BEARER", "bearer.token": "${file:" + m.secrets + ":token}"})
}

func (m *workerMonth) deploy() {
	for i, topic := range m.reader.topics {
		m.put(topic, map[string]string{"connector.class": "FileStreamSource", "file": m.writers.files[i], "topic": topic})
	}
	m.putSink("/first")
}

// lineNumber returns the content of a file's line; see writers.
func (m *workerMonth) lineNumber(file int, line int64) int64 {
	return line*int64(len(m.verified)) + int64(file)
}

// awaitBacklog waits until every topic has grown by the lines of 100 ms, and returns the last line of each.
func (m *workerMonth) awaitBacklog() (last []int64) {
	until := m.writers.count[0].Load() + 100
	m.workers[0].await("new lines", func() bool { return m.writers.count[0].Load() >= until })
	m.reader.catchUp("the sources", m.writers)
	for i, topic := range m.reader.topics {
		last = append(last, m.lineNumber(i, m.reader.next[topic]-1))
	}
	return last
}

// awaitDelivery waits until the endpoint has every line that was read from the topics.
func (m *workerMonth) awaitDelivery() {
	var lines []int64
	for i, topic := range m.reader.topics {
		for ; m.verified[i] < m.reader.next[topic]; m.verified[i]++ {
			lines = append(lines, m.lineNumber(i, m.verified[i]))
		}
	}
	m.workers[0].await("all lines at the endpoint", func() bool { return m.endpoint.has(lines, "Bearer") })
}

// lastLines follows new lines to the endpoint, and returns the last of each file.
func (m *workerMonth) lastLines() []int64 {
	last := m.awaitBacklog()
	m.awaitDelivery()
	return last
}

func (m *workerMonth) awaitState(connector, state string, tasks int) {
	want := state + strings.Repeat(" "+state, tasks)
	for _, w := range m.workers {
		w.await(connector+" as "+want, func() bool { return w.states(connector) == want })
	}
}

// spread reports whether each worker runs a task, and no task is left with a former worker.
func (m *workerMonth) spread() bool {
	var connectors map[string]struct {
		Status struct {
			Tasks []struct {
				Worker string `json:"worker_id"`
			}
		}
	}
	status, text, err := m.workers[0].try("GET", "/connectors?expand=status", "")
	m.must(err)
	if status != http.StatusOK {
		return false
	}
	m.must(json.Unmarshal(text, &connectors))
	busy, all := map[string]bool{}, map[string]bool{}
	for _, c := range connectors {
		for _, task := range c.Status.Tasks {
			busy[task.Worker] = true
		}
	}
	for _, w := range m.workers {
		all[w.addr] = true
	}
	return maps.Equal(busy, all)
}

// step is no subtest, because the workers that it starts must outlive it.
func (m *workerMonth) step(name string, do func()) {
	m.t.Log(time.Now().Format(time.TimeOnly), name)
	do()
	m.workers[0].await(fmt.Sprint("tasks on ", len(m.workers), " workers"), m.spread)
	m.awaitState("sink", "RUNNING", m.tasks)
	for _, source := range m.reader.topics {
		m.awaitState(source, "RUNNING", 1)
	}
	m.lastLines()
	node.RequireNoFinding(m.t, "-b", m.broker.Addr)
}
