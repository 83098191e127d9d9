package connect

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// patience is for a worker to start, with a JVM on a busy machine.
const patience = 3 * time.Minute

// worker is a worker of either kind.
type worker struct {
	t    testing.TB
	name string
	*process.Process
	addr string
}

// start starts a worker on the topics of a group. java: Apache Kafka's. more are settings, each followed by its value.
func start(t testing.TB, java bool, bootstrap, group string, more ...string) *worker {
	t.Helper()
	var jvm []string
	if java {
		jvm = JVM(t)
	}
	return StartWorker(t, jvm, bootstrap, group, more...).worker
}

// JVM returns the options of a small JVM that starts quickly, with Apache Kafka and more on its class path.
func JVM(t testing.TB, classPath ...string) []string {
	return []string{"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", strings.Join(append([]string{oracle.ClassPath(t, "tools")}, classPath...), ":")}
}

//go:embed testdata/debezium.pom.xml
var debeziumPom []byte

// DebeziumJars returns the folder of Debezium's connector for PostgreSQL.
func DebeziumJars(t testing.TB) string { return maven.Jars(t, "debezium-postgres", debeziumPom) }

// Worker is a worker for the tests of other packages.
type Worker struct{ *worker }

// In returns the worker for a subtest, which its failures then end.
func (w Worker) In(t testing.TB) Worker {
	own := *w.worker
	own.t = t
	return Worker{&own}
}

// URL returns the address of the REST API.
func (w Worker) URL() string { return "http://" + w.addr }

// Call sends a request to the REST API, and returns the status and the decoded JSON.
func (w Worker) Call(method, path, body string) (int, any) { return w.call(method, path, body) }

// Until polls until f returns true. It ends the test if the worker exits first.
func (w Worker) Until(what string, f func() bool) { w.await(what, f) }

// States returns the states of a connector and its tasks, such as "RUNNING RUNNING".
func (w Worker) States(name string) string { return w.states(name) }

// StartWorker starts Apache Kafka's worker in a JVM with these options, or Millrace's if there are none.
func StartWorker(t testing.TB, jvm []string, bootstrap, group string, more ...string) Worker {
	t.Helper()
	addr := process.FreeAddr(t)
	settings := map[string]string{
		"bootstrap.servers": bootstrap, "group.id": group, "listeners": "http://" + addr, "rest.advertised.host.name": "127.0.0.1",
		"config.storage.topic": group + "-configs", "config.storage.replication.factor": "1",
		"offset.storage.topic": group + "-offsets", "offset.storage.replication.factor": "1", "offset.storage.partitions": "2",
		"status.storage.topic": group + "-status", "status.storage.replication.factor": "1", "status.storage.partitions": "1",
		"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
		"offset.flush.interval.ms": "500", "scheduled.rebalance.max.delay.ms": "0",
	}
	for i := 0; i < len(more); i += 2 {
		settings[more[i]] = more[i+1]
	}
	file := filepath.Join(t.TempDir(), "worker.properties")
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s=%s\n", key, settings[key])
	}
	w := &worker{t: t, addr: addr, name: "millrace"}
	cmd := exec.Command(node.Binary(t), "connect", "worker", file)
	if jvm != nil {
		text.WriteString("plugin.discovery=service_load\n")
		w.name = "Apache Kafka"
		cmd = exec.Command("java", append(jvm, "org.apache.kafka.connect.cli.ConnectDistributed", file)...)
	}
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	w.Process = process.Start(t, w.name+"'s worker", cmd)
	w.await("the REST API", func() bool {
		code, _, _ := w.try("GET", "/connectors", "")
		return code == 200
	})
	return Worker{w}
}

func (w *worker) await(what string, f func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(patience); !f(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) || w.Exited() {
			w.GiveUp(w.t, "%s: %s did not come\n%s", w.name, what, w.Output())
		}
	}
}

func (w *worker) try(method, path, body string) (code int, text []byte, err error) {
	r, err := http.NewRequest(method, "http://"+w.addr+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer answer.Body.Close()
	text, err = io.ReadAll(answer.Body)
	return answer.StatusCode, text, err
}

// call sends a request, again while the group is in a rebalance, and returns the status and the JSON with its keys in order.
func (w *worker) call(method, path, body string) (int, any) {
	w.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		code, text, err := w.try(method, path, body)
		if err != nil {
			w.t.Fatalf("%s: %s %s: %v\n%s", w.name, method, path, err, w.Output())
		}
		if code == 409 && bytes.Contains(text, []byte("Cannot complete request")) && time.Now().Before(deadline) {
			continue
		}
		var v any
		if len(text) > 0 {
			if err := json.Unmarshal(text, &v); err != nil {
				v = string(text)
			}
		}
		return code, v
	}
}

// states returns the states of a connector and its tasks, such as "RUNNING RUNNING".
func (w *worker) states(name string) string {
	_, v := w.call("GET", "/connectors/"+name+"/status", "")
	m, _ := v.(map[string]any)
	state := func(v any) string {
		m, _ := v.(map[string]any)
		return fmt.Sprint(m["state"])
	}
	out := state(m["connector"])
	tasks, _ := m["tasks"].([]any)
	for _, task := range tasks {
		out += " " + state(task)
	}
	return out
}
