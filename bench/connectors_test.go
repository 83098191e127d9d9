package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/conformance/search"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkConnectors measures workers for connectors: what many idle ones take, and how fast records go through. CONNECTORS and CONNECT_MB change
// the bounds.
func BenchmarkConnectors(b *testing.B) {
	b.Run("idle", idleConnectors)
	b.Run("file", fileToTopic)
	b.Run("search", topicToSearch)
}

func bound(b *testing.B, variable string, otherwise int) int {
	if text := os.Getenv(variable); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			b.Fatal(err)
		}
		return n
	}
	return otherwise
}

// worker is a worker of either kind, with its REST API.
type worker struct {
	b testing.TB
	*process.Process
	addr string
}

func startWorker(b *testing.B, java bool, n *node.Node, group string, properties ...string) *worker {
	w := &worker{b: b, addr: process.FreeAddr(b)}
	text := fmt.Sprintf(`bootstrap.servers=%s
group.id=%s
listeners=http://%s
rest.advertised.host.name=127.0.0.1
config.storage.topic=%[2]s-configs
config.storage.replication.factor=1
offset.storage.topic=%[2]s-offsets
offset.storage.replication.factor=1
status.storage.topic=%[2]s-status
status.storage.replication.factor=1
scheduled.rebalance.max.delay.ms=0
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
plugin.discovery=service_load
`, n.Addr, group, w.addr) + strings.Join(properties, "\n")
	file := filepath.Join(b.TempDir(), "worker.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(node.Binary(b), "connect", "worker", file)
	if java {
		cmd = exec.Command("java", "-Xms256m", "-Xmx2g", "-XX:+UseG1GC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", oracle.ClassPath(b, "tools"), "org.apache.kafka.connect.cli.ConnectDistributed", file)
	}
	w.Process = process.Start(b, group, cmd)
	w.await("the REST API", func() bool { code, _ := w.call("GET", "/connectors", nil); return code == http.StatusOK })
	return w
}

func (w *worker) await(what string, f func() bool) {
	for deadline := time.Now().Add(3 * time.Minute); !f(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) || w.Exited() {
			w.b.Fatalf("%s did not come\n%s", what, w.Output())
		}
	}
}

func (w *worker) call(method, path string, body any) (int, []byte) {
	text, err := json.Marshal(body)
	if err != nil {
		w.b.Fatal(err)
	}
	r, err := http.NewRequest(method, "http://"+w.addr+path, strings.NewReader(string(text)))
	if err != nil {
		w.b.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, nil
	}
	defer answer.Body.Close()
	text, _ = io.ReadAll(answer.Body)
	return answer.StatusCode, text
}

func (w *worker) configure(name string, config map[string]string) {
	w.await(name, func() bool {
		code, _ := w.call("PUT", "/connectors/"+name+"/config", config)
		return code == 200 || code == 201
	})
}

// running counts the tasks that run, by worker.
func (w *worker) running() map[string]int {
	_, text := w.call("GET", "/connectors?expand=status", nil)
	var all map[string]struct {
		Status struct {
			Tasks []struct {
				State  string
				Worker string `json:"worker_id"`
			}
		}
	}
	json.Unmarshal(text, &all)
	by := map[string]int{}
	for _, c := range all {
		for _, t := range c.Status.Tasks {
			if t.State == "RUNNING" {
				by[t.Worker]++
			}
		}
	}
	return by
}

// idleConnectors has many connectors with two tasks each, half of them sources and half of them sinks, and nothing to copy.
func idleConnectors(b *testing.B) {
	n := node.Start(b, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	create(b, n, "quiet", 2)
	connectors := bound(b, "CONNECTORS", 500)
	w := startWorker(b, false, n, "idle")
	bare := resident(b, w.Pid())
	began := time.Now()
	names := make(chan int)
	var makers sync.WaitGroup
	for range 8 {
		makers.Go(func() {
			for i := range names {
				config := map[string]string{"connector.class": "FileStreamSink", "file": "/dev/null", "topics": "quiet", "tasks.max": "2"}
				if i%2 == 0 {
					config = map[string]string{"connector.class": "Datagen", "kafka.topic": "quiet", "quickstart": "users", "iterations": "0", "max.interval": "600000", "tasks.max": "2"}
				}
				w.configure(fmt.Sprint("c", i), config)
			}
		})
	}
	for i := range connectors {
		names <- i
	}
	close(names)
	makers.Wait()
	all := func(w *worker) { w.await("all tasks", func() bool { return w.running()[w.addr] == 2*connectors }) }
	all(w)
	fmt.Printf("         %d connectors with 2 tasks each: made and running after %.1f s\n", connectors, time.Since(began).Seconds())
	fmt.Printf("         memory %.0f MB, and %.0f MB without connectors\n", float64(settled(b, w.Pid()))/1e6, float64(bare)/1e6)
	before := cpuTime(b, w.Pid())
	time.Sleep(5 * time.Second) // that is what is measured
	fmt.Printf("         %.1f %% of a CPU at rest\n", (cpuTime(b, w.Pid())-before).Seconds()/5*100)
	began = time.Now()
	second := startWorker(b, false, n, "idle")
	second.await("an even share", func() bool {
		by := second.running()
		return by[second.addr] == connectors && by[w.addr] == connectors
	})
	fmt.Printf("         a second worker has its half after %.1f s\n", time.Since(began).Seconds())
	began = time.Now()
	if err := second.Stop(b, time.Minute); err != nil {
		b.Fatal(err)
	}
	all(w)
	fmt.Printf("         it stops, and the first has all after %.1f s\n", time.Since(began).Seconds())
}

// arrived waits until a topic has so many records.
func arrived(b *testing.B, client *kgo.Client, topic string, records int64) {
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		ends, err := kadm.NewClient(client).ListEndOffsets(context.Background(), topic)
		total := int64(0)
		ends.Each(func(o kadm.ListedOffset) { total += o.Offset })
		if err == nil && total >= records {
			return
		}
	}
	b.Fatalf("%s does not get its %d records", topic, records)
}

// fileToTopic copies the lines of a file with both workers, each on a broker of ours, after it has copied a first file to be warm.
func fileToTopic(b *testing.B) {
	size := bound(b, "CONNECT_MB", 300) << 20
	dir := b.TempDir()
	const line = 100
	write := func(name string, bytes int) string {
		name = filepath.Join(dir, name)
		f, err := os.Create(name)
		if err != nil {
			b.Fatal(err)
		}
		w := bufio.NewWriterSize(f, 1<<20)
		for i := range bytes / line {
			fmt.Fprintf(w, "%099d\n", i)
		}
		if err := w.Flush(); err != nil {
			b.Fatal(err)
		}
		f.Close()
		return name
	}
	warm, file := write("warm", size/4), write("file", size)
	for _, java := range []bool{false, true} {
		name := map[bool]string{false: "Millrace", true: "Apache Kafka"}[java]
		n := node.Start(b, roomy(map[string]string{"log.durability": "cache"}))
		client := connect(b, n)
		w := startWorker(b, java, n, "file")
		copyFile := func(topic, file string, bytes int) (took, cpu time.Duration) {
			create(b, n, topic, 1)
			began, before := time.Now(), cpuTime(b, w.Pid())
			w.configure(topic, map[string]string{"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "file": file, "topic": topic})
			arrived(b, client, topic, int64(bytes/line))
			return time.Since(began), cpuTime(b, w.Pid()) - before
		}
		copyFile("warm", warm, size/4)
		took, cpu := copyFile("lines", file, size)
		gb := float64(size) / 1e9
		fmt.Printf("         file to topic, lines of %d bytes, %-12s %6.1f MB/s %6.1f CPU s/GB, memory %.0f MB\n", line, name, gb*1000/took.Seconds(), cpu.Seconds()/gb, float64(resident(b, w.Pid()))/1e6)
		w.Kill()
		n.Kill()
	}
}

// topicToSearch copies JSON documents into OpenSearch.
func topicToSearch(b *testing.B) {
	address, _ := search.Start(b, nil)
	n := node.Start(b, roomy(map[string]string{"log.durability": "cache"}))
	client := connect(b, n)
	create(b, n, "documents", 2)
	documents := bound(b, "CONNECT_MB", 300) * 1000
	size := 0
	for i := range documents {
		value := fmt.Appendf(nil, `{"time":%d,"host":"web-%d","status":%d,"path":"/orders/%d","agent":"Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/128.0","message":"the order %d was shipped to the customer"}`, 1_700_000_000_000+i, i%50, 200+i%3, i%1000, i)
		size += len(value)
		client.Produce(context.Background(), &kgo.Record{Topic: "documents", Partition: int32(i % 2), Value: value}, nil)
	}
	if err := client.Flush(context.Background()); err != nil {
		b.Fatal(err)
	}
	w := startWorker(b, false, n, "search")
	began, before := time.Now(), cpuTime(b, w.Pid())
	w.configure("search", map[string]string{"connector.class": "ElasticsearchSinkConnector", "connection.url": address, "topics": "documents", "key.ignore": "true", "tasks.max": "2"})
	w.await("all documents", func() bool {
		answer, err := http.Post(address+"/documents/_refresh", "", nil)
		if err != nil {
			return false
		}
		answer.Body.Close()
		if answer, err = http.Get(address + "/documents/_count"); err != nil {
			return false
		}
		defer answer.Body.Close()
		var out struct{ Count int }
		json.NewDecoder(answer.Body).Decode(&out)
		time.Sleep(200 * time.Millisecond) // a refresh takes the node's time
		return out.Count == documents
	})
	took, cpu, gb := time.Since(began), cpuTime(b, w.Pid())-before, float64(size)/1e9
	fmt.Printf("         topic to OpenSearch, documents of %d bytes: %.1f MB/s, %.0f documents a second, %.1f CPU s/GB of the worker, memory %.0f MB\n",
		size/documents, gb*1000/took.Seconds(), float64(documents)/took.Seconds(), cpu.Seconds()/gb, float64(resident(b, w.Pid()))/1e6)
}
