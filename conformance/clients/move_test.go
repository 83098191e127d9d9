package clients

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

// perRound is how many records each application gets in each of three rounds. The first is written and read at the source, the second is
// written there and read after the move, and the third is written and read after the move.
const perRound = 10 * partitions

const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// TestMove follows docs/move/from-kafka.md and the cut-over of docs/move/linking.md. Each application gets each record once, and no other.
func TestMove(t *testing.T) {
	testrun.NeedsLong(t)
	settings := func(authorizer string) map[string]string {
		return map[string]string{"authorizer.class.name": authorizer, "super.users": "User:ANONYMOUS",
			"offsets.topic.num.partitions": "5", "transaction.state.log.num.partitions": "5"}
	}
	t.Run("2.1", func(t *testing.T) {
		source := oracle.StartWithZooKeeper(t, "broker-2.1", settings("kafka.security.auth.SimpleAclAuthorizer"))
		(&move{T: t, streams: "broker-2.1", guarantee: "exactly_once", sync: "acls"}).run(source, settings(standardAuthorizer))
	})
	t.Run("3.9", func(t *testing.T) {
		source := oracle.StartWithZooKeeper(t, "broker-3.9", settings("kafka.security.authorizer.AclAuthorizer"))
		(&move{T: t, streams: "broker-3.9", guarantee: "exactly_once_v2", sync: "acls,quotas"}).run(source, settings(standardAuthorizer))
	})
	t.Run("4.4", func(t *testing.T) {
		source := oracle.Start(t, settings(standardAuthorizer)).Addr
		(&move{T: t, streams: "streams", guarantee: "exactly_once_v2", sync: "acls,quotas"}).run(source, settings(standardAuthorizer))
	})
}

// move has a topic and a group for each client, an application of Kafka Streams, and two connectors that copy a file through a topic.
type move struct {
	*testing.T
	streams, guarantee string // the jars of Kafka Streams, and its processing.guarantee
	sync               string
	dir                string
	clients            []client
	topics             []string // of the clients
	written            []record
}

func (m *move) run(source string, settings map[string]string) {
	m.dir, m.clients = m.TempDir(), append(all(m.T), pythonDriver("kafkapython20").client("kafka-python-2.0", "gzip"))
	for _, c := range m.clients {
		m.topics = append(m.topics, c.name)
	}
	for n, topics := range map[int32][]string{1: {"lines"}, partitions: append([]string{"words", "counts"}, m.topics...)} {
		created, err := admin(m.T, source).CreateTopics(m.Context(), n, 1, nil, topics...) // Kafka 2.1 needs the number of replicas
		m.check("create the topics", cmp.Or(err, created.Error()))
	}
	m.millrace(source, "acl allow ann write topic:words")
	if strings.Contains(m.sync, "quotas") {
		m.millrace(source, "quota set user=ann produce=1MiB")
	}
	m.write(source)
	stopStreams := m.startStreams(source)
	worker := m.startWorker(source, "java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", oracle.ClassPath(m, "connect"),
		"org.apache.kafka.connect.cli.ConnectDistributed")
	m.createConnectors(worker)
	m.consume(source, 0)
	m.awaitOutputs(source)

	one := oracle.Members(m, 1, settings)[0]
	m.command("storage", "format", "--cluster-id="+kafka.NewUUID().String(), "-c", one.Properties)
	target := node.On(m, one.Properties, one.Addr, one.ControllerAddr, one.Dir).Addr
	oracle.AwaitBrokers(m, []string{target}, visitBound)
	m.Log(m.millrace(target, "link create old --topics .* --groups .* --sync "+m.sync+" --from "+source))
	node.Await(m, "the link copies everything", func() error {
		return must(node.Run(m, "", "link", "verify", "old", "-b", target))
	})

	stopStreams()
	worker.Stop(m, visitBound)
	m.write(source)
	m.millrace(target, "link alter old --unset link.sync")
	m.millrace(source, "acl remove ann write topic:words")
	m.Log(m.millrace(target, "link promote old --all"))
	m.readAll(target) // the promotion's control record is the last of each partition

	m.write(target)
	stopStreams = m.startStreams(target)
	m.startWorker(target, node.Binary(m), "connect", "worker")
	m.consume(target, perRound/partitions)
	m.readAll(target)
	m.awaitOutputs(target)
	stopStreams()
	m.awaitOutputs(target)
	m.Log(m.millrace(target, "link verify old"))
	m.millrace(target, "link delete old")
	for kind, list := range map[string]string{"acls": "acl list", "quotas": "quota list"} {
		if out := m.millrace(target, list); strings.Contains(m.sync, kind) && !strings.Contains(out, "ann") {
			m.Errorf("%s printed\n%s", list, out)
		}
	}
}

func (m *move) command(args ...string) string {
	m.Helper()
	out, errOut, err := node.Run(m, "", args...)
	m.check(strings.Join(args, " "), must(out, errOut, err))
	return out + errOut
}

func (m *move) millrace(addr, command string) string {
	m.Helper()
	return m.command(append(strings.Fields(command), "-b", addr)...)
}

func (m *move) check(what string, err error) {
	m.Helper()
	if err != nil {
		m.Fatalf("%s: %v", what, err)
	}
}

// write gives all applications the next round. A key is unique, and a value is one of four words.
func (m *move) write(addr string) {
	var round []record
	var lines string
	for i := len(m.written); len(round) < perRound; i++ {
		round, lines = append(round, record{fmt.Append(nil, i), fmt.Append(nil, "word", i%4)}), lines+fmt.Sprintln(i)
	}
	m.written = append(m.written, round...)
	in := newInput(m, "round", round, partitions)
	for _, c := range m.clients {
		m.check(c.name+" writes", c.write(addr, in, map[string]string{c.name: "gzip"}))
	}
	m.check("write the words", franzWrite(addr, "words", "none", in))
	f, err := os.OpenFile(filepath.Join(m.dir, "in"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	m.check("open the connector's file", err)
	_, err = f.WriteString(lines)
	m.check("write the connector's file", cmp.Or(err, f.Close()))
}

// consume requires that the group of each client reads exactly the records from an offset on.
func (m *move) consume(addr string, from int64) {
	order := func(a, b position) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	}
	for _, c := range m.clients {
		var want []position
		for _, r := range m.committed(addr, c.name, len(m.written)) {
			if r.Offset >= from {
				want = append(want, position{r.Partition, r.Offset})
			}
		}
		ctx, cancel := context.WithTimeout(m.Context(), visitBound)
		got, err := members(m.T)[c.name](ctx, addr, c.name, len(want))
		cancel()
		m.check("the group of "+c.name, err)
		slices.SortFunc(want, order)
		if slices.SortFunc(got, order); !slices.Equal(got, want) {
			m.Errorf("the group of %s has read %v, want %v", c.name, got, want)
		}
	}
}

// readAll requires that each client reads what each has written.
func (m *move) readAll(addr string) {
	in := newInput(m, "all", m.written, partitions)
	for _, c := range m.clients {
		if c.read == nil {
			continue
		}
		got, err := c.read(addr, m.topics, in)
		m.check(c.name+" reads", err)
		for _, topic := range m.topics {
			if !slices.Equal(got[topic], in.want) {
				m.Errorf("%s read %v in %s, want %v", c.name, got[topic], topic, in.want)
			}
		}
	}
}

// committed waits for n committed records of a topic, and returns all that it has then.
func (m *move) committed(addr, topic string, n int) (all []*kgo.Record) {
	m.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))
	m.check("connect", err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(m.Context(), visitBound)
	defer cancel()
	next := make(map[int32]int64)
	for behind := true; behind; {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			m.Fatalf("%s has %d of %d records", topic, len(all), n) // no time-out, since it may be a loss
		}
		m.check("read "+topic, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if next[r.Partition] = r.Offset + 1; !r.Attrs.IsControl() {
				all = append(all, r)
			}
		})
		if behind = len(all) < n; !behind {
			ends, err := admin(m.T, addr).ListCommittedOffsets(ctx, topic)
			m.check("list the ends", cmp.Or(err, ends.Error()))
			for p, end := range ends[topic] {
				behind = behind || next[p] < end.Offset
			}
		}
	}
	return all
}

// awaitOutputs requires that Kafka Streams has counted each word once, and that the connectors have copied each line once.
func (m *move) awaitOutputs(addr string) {
	got, want := make(map[string][]string), make(map[string][]string)
	for _, r := range m.committed(addr, "counts", len(m.written)) {
		got[string(r.Key)] = append(got[string(r.Key)], string(r.Value))
	}
	for _, r := range m.written {
		want[string(r.value)] = append(want[string(r.value)], strconv.Itoa(len(want[string(r.value)])+1))
	}
	if !maps.EqualFunc(got, want, slices.Equal) {
		m.Fatalf("Kafka Streams has counted %v, want %v", got, want)
	}
	in, err := os.ReadFile(filepath.Join(m.dir, "in"))
	m.check("read the connector's file", err)
	var out []byte
	testrun.Await(m, visitBound, "the sink has the last line", func() bool {
		out, _ = os.ReadFile(filepath.Join(m.dir, "out"))
		return strings.Contains(string(out), fmt.Sprintf("\n%d\n", len(m.written)-1))
	})
	if string(out) != string(in) {
		m.Fatalf("the sink has %q, want %q", out, in)
	}
}

// startStreams starts the application without local state, so it restores its store from the changelog.
func (m *move) startStreams(addr string) (stop func()) {
	cmd := exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", oracle.ClassPath(m, m.streams), "testdata/Count.java", addr, m.guarantee, m.TempDir())
	input, err := cmd.StdinPipe()
	m.check("start Kafka Streams", err)
	p := process.Start(m, "Kafka Streams", cmd)
	return func() {
		input.Close()
		m.check("stop Kafka Streams", p.Await(m, visitBound))
	}
}

// worker is a worker of Connect with the address of its REST API.
type worker struct {
	*process.Process
	rest string
}

// startWorker runs the command of a distributed worker. Its file differs only in the addresses between the two clusters.
func (m *move) startWorker(addr string, command ...string) worker {
	file, rest := filepath.Join(m.TempDir(), "worker.properties"), process.FreeAddr(m)
	text := fmt.Sprintf("bootstrap.servers=%s\nlisteners=http://%s\ngroup.id=workers\nplugin.discovery=service_load\n", addr, rest)
	text += "file.connectors.directories=" + m.dir + "\n"
	for _, part := range []string{"key", "value"} {
		text += part + ".converter=org.apache.kafka.connect.storage.StringConverter\n"
	}
	for _, kind := range []string{"config", "offset", "status"} {
		text += fmt.Sprintf("%s.storage.topic=connect-%[1]s\n%[1]s.storage.replication.factor=1\n", kind)
	}
	m.check("write the worker's file", os.WriteFile(file, []byte(text), 0o644))
	return worker{process.Start(m, "the worker", exec.Command(command[0], append(command[1:], file)...)), rest}
}

func (m *move) createConnectors(w worker) {
	w.AwaitPort(m, w.rest, visitBound)
	url := "--url=http://" + w.rest
	node.Await(m, "the worker has started", func() error { return must(node.Run(m, "", "connect", "list", url)) })
	m.command("connect", "create", "in", "connector.class=FileStreamSource", "topic=lines", "file="+filepath.Join(m.dir, "in"), url)
	m.command("connect", "create", "out", "connector.class=FileStreamSink", "topics=lines", "file="+filepath.Join(m.dir, "out"), url)
}
