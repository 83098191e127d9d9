package transactions

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// connectWorker is a worker of Apache Kafka's Connect.
type connectWorker struct {
	*process.Process
	addr string // of the REST API
}

// startJava runs one of the programs of Kafka Connect on a properties file of these settings.
func startJava(t *testing.T, name, class string, settings ...string) *process.Process {
	t.Helper()
	file := filepath.Join(t.TempDir(), "settings.properties")
	if err := os.WriteFile(file, []byte(strings.Join(settings, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return process.Start(t, name, exec.Command("java", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-Dorg.slf4j.simpleLogger.showDateTime=true", "-cp", oracle.ClassPath(t, "connect"), class, file))
}

// startConnect starts a worker of a group whose sources write in transactions. Its REST API comes later.
func startConnect(t *testing.T, bootstrap string) *connectWorker {
	t.Helper()
	addr := process.FreeAddr(t)
	return &connectWorker{addr: addr, Process: startJava(t, "the worker at "+addr, "org.apache.kafka.connect.cli.ConnectDistributed",
		"bootstrap.servers="+bootstrap, "group.id=workers", "listeners=http://"+addr, "rest.advertised.host.name=127.0.0.1", "exactly.once.source.support=enabled",
		"config.storage.topic=connect-configs", "config.storage.replication.factor=-1", "offset.storage.topic=connect-offsets", "offset.storage.replication.factor=-1",
		"offset.storage.partitions=2", "status.storage.topic=connect-status", "status.storage.replication.factor=-1", "status.storage.partitions=1",
		"key.converter=org.apache.kafka.connect.storage.StringConverter", "value.converter=org.apache.kafka.connect.storage.StringConverter",
		"session.timeout.ms=6000", "heartbeat.interval.ms=1000", "scheduled.rebalance.max.delay.ms=0", "plugin.discovery=service_load")}
}

// call sends a request, and decodes the answer into v. A worker that is hung or busy with a rebalance answers later, or not.
func (w *connectWorker) call(method, path, body string, v any) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, "http://"+w.addr+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode >= 300 {
		err = fmt.Errorf("%s: %s", answer.Status, text)
	}
	if err != nil || v == nil {
		return err
	}
	return json.Unmarshal(text, v)
}

// has reports whether the worker runs the task of the connector.
func (w *connectWorker) has(connector string, ask *connectWorker) bool {
	var status struct {
		Tasks []struct {
			State  string
			Worker string `json:"worker_id"`
		}
	}
	err := ask.call("GET", "/connectors/"+connector+"/status", "", &status)
	return err == nil && len(status.Tasks) == 1 && status.Tasks[0].State == "RUNNING" && status.Tasks[0].Worker == w.addr
}

// lineReader reads the committed records of a topic with one partition, as they come.
type lineReader struct {
	client *kgo.Client
	lines  []string
}

func (r *lineReader) poll(t *testing.T, wait time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()
	r.client.PollFetches(ctx).EachRecord(func(one *kgo.Record) { r.lines = append(r.lines, string(one.Value)) })
}

// TestConnectWorkers lets two workers of Kafka Connect copy a file in transactions. The one that does it hangs until the other
// has its task, and goes on; then the node is killed, and then the other worker. Every line comes once, in order.
func TestConnectWorkers(t *testing.T) {
	n := node.StartNodes(t, map[string]string{"transaction.state.log.num.partitions": "4", "offsets.topic.num.partitions": "4"})
	client := connect(t, n.Addr)
	createTopics(t, client, 1, "lines")
	file := filepath.Join(t.TempDir(), "file")
	out, err := os.Create(file)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	workers := []*connectWorker{startConnect(t, n.Addr), startConnect(t, n.Addr)}

	reader := &lineReader{client: connect(t, n.Addr, kgo.ConsumeTopics("lines"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))}
	var written []string
	// await waits, while lines are written and read.
	await := func(what string, done func() bool) {
		t.Helper()
		for deadline := time.Now().Add(patience); !done(); {
			if time.Now().After(deadline) {
				if len(reader.lines) > len(written) || !slices.Equal(reader.lines, written[:len(reader.lines)]) {
					t.Error("a line is lost, doubled or out of order")
				}
				testrun.TimedOut(t, "%s: not in %v; %d lines of %d came", what, patience, len(reader.lines), len(written))
			}
			for range 20 {
				written = append(written, fmt.Sprintf("line %d", len(written)))
				if _, err := fmt.Fprintln(out, written[len(written)-1]); err != nil {
					t.Fatal(err)
				}
			}
			reader.poll(t, 100*time.Millisecond)
		}
	}
	more := func() func() bool { // lines than are written now
		now := len(written)
		return func() bool { return len(reader.lines) > now }
	}
	config, err := json.Marshal(map[string]string{"connector.class": "FileStreamSource", "file": file, "topic": "lines", "batch.size": "50", "exactly.once.support": "required"})
	if err != nil {
		t.Fatal(err)
	}
	await("the connector", func() bool { return workers[0].call("PUT", "/connectors/copy/config", string(config), nil) == nil })
	first := -1
	await("a task", func() bool {
		first = slices.IndexFunc(workers, func(w *connectWorker) bool { return w.has("copy", workers[0]) })
		return first >= 0
	})
	hung, other := workers[first], workers[1-first]
	await("the first lines", more())

	if err := hung.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await("the task at the other worker", func() bool { return other.has("copy", other) })
	if err := hung.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	// Its task was fenced. If the other worker died before this one has come back to the group, Connect would take that task for assigned, and
	// leave it failed.
	await("the worker that hung, in the group", func() bool {
		groups, err := kadm.NewClient(client).DescribeGroups(t.Context(), "workers")
		return err == nil && groups["workers"].State == "Stable" && len(groups["workers"].Members) == 2
	})
	await("lines of the other worker", more())

	n.Kill()
	n.Restart(t)
	await("lines after the node was killed", more())

	await("a task", func() bool { return hung.has("copy", hung) || other.has("copy", other) })
	if hung.has("copy", hung) {
		hung, other = other, hung
	}
	other.Kill()
	await("lines after a worker was killed", more())

	reader.poll(t, 2*time.Second)
	// Of the last lines some may be missing: the connector returns a part of a block that it has read only when more is in the file.
	if n := len(reader.lines); n > len(written) || !slices.Equal(reader.lines, written[:n]) {
		at := 0
		for at < min(n, len(written)) && reader.lines[at] == written[at] {
			at++
		}
		t.Errorf("%d lines came, %d were written; they differ from number %d on", n, len(written), at)
	}
	var described kadm.DescribedTransactions
	await("the transactions", func() bool { // the client may have a connection from before the node was killed
		described, err = kadm.NewClient(client).DescribeTransactions(t.Context(), "workers-copy-0")
		return err == nil
	})
	if described["workers-copy-0"].Err != nil || described["workers-copy-0"].ProducerEpoch < 1 {
		t.Errorf("the task has written in no transactions: %v %+v", err, described)
	}
	t.Logf("%d lines", len(reader.lines))
	n.Verify(t)
}
