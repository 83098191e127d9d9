//go:build linux

package mirror

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/testrun"
)

const (
	recordBytes = 10_000
	thinLine    = 10 // Mbit/s
	provenance  = "provenance.header.enable=true\nB->A.enabled=true"
	connectors  = "replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy"
)

// TestDistance measures two regions that are 100 ms apart. It logs its figures, and fails only without progress.
func TestDistance(t *testing.T) {
	testrun.NeedsVariable(t, "DISTANCE")
	node.Binary(t)
	row := func(name string, measure func(*regions)) {
		t.Run(name, func(t *testing.T) {
			if name == "backlog-MirrorMaker" && !apart.Inside() {
				t.Setenv("CLASSPATH", oracle.ClassPath(t, "connect"))
			}
			if apart.Run(t) {
				measure(startRegions(t))
			}
		})
	}
	row("hot-link", func(r *regions) {
		r.catchUp(1, 400, 0, r.copied, func() { r.command(r.b, "link", "create", "a", "--from", r.a.addr, "-b", r.b.addr) })
	})
	for name, mode := range map[string]string{"connectors": connectors, "provenance": provenance} {
		row("hot-"+name+"-beside-target", func(r *regions) { r.catchUp(1, 400, 0, r.copied, func() { r.mirror(r.b, mode, "B") }) })
		row("hot-"+name+"-beside-source", func(r *regions) { r.catchUp(1, 400, 0, r.copied, func() { r.mirror(r.a, mode, "B") }) })
		row("thin-"+name, func(r *regions) { r.catchUp(50, 50, thinLine, r.copied, func() { r.mirror(r.b, mode, "B") }) })
		row("large-"+name, func(r *regions) { r.large(mode) })
	}
	row("backlog-connectors", func(r *regions) { r.catchUp(1000, 800, 0, r.copied, func() { r.mirror(r.b, connectors, "B") }) })
	row("backlog-MirrorMaker", func(r *regions) {
		file := r.file(connectors + "\nA.consumer.receive.buffer.bytes=-1\nA.consumer.max.partition.fetch.bytes=25165824\n" +
			"A.consumer.max.poll.records=2000\nB.producer.send.buffer.bytes=-1\nB.producer.batch.size=500000")
		r.catchUp(1000, 800, 0, r.copied, func() { r.start(r.b, "java", "-Xmx1g", "org.apache.kafka.connect.mirror.MirrorMaker", file) })
	})
	row("thin-consume", func(r *regions) {
		var lines int
		r.catchUp(50, 50, thinLine, func() int64 { return int64(lines) }, func() {
			lines = strings.Count(r.command(r.b, "consume", "t", "--registry", "off", "--format", `%o\n`, "-b", r.a.addr), "\n")
		})
	})
}

// regions are two single nodes. The test itself reaches both without a delay.
type regions struct {
	*testing.T
	network *apart.Network
	a, b    region
}

type region struct {
	host   *apart.Host
	addr   string
	client *kgo.Client
	admin  *kadm.Client
}

func startRegions(t *testing.T) *regions {
	r := &regions{T: t, network: apart.NewNetwork(t)}
	r.a, r.b = r.startRegion("AA"), r.startRegion("BB")
	r.connect(0)
	return r
}

func (r *regions) connect(megabits float64) {
	r.network.Connect(apart.Hosts{r.a.host}, apart.Hosts{r.b.host}, apart.Link{RoundTrip: 100 * time.Millisecond, Megabits: megabits})
}

func (r *regions) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *regions) save(text string) string {
	file := filepath.Join(r.TempDir(), "file.properties")
	r.must(os.WriteFile(file, []byte(text), 0o600))
	return file
}

func (r *regions) startRegion(id string) (s region) {
	s.host = r.network.AddHost()
	s.addr = s.host.Addr(9092)
	file := r.save(oracle.Properties(s.addr, s.host.Addr(9093), r.TempDir(),
		map[string]string{"log.durability": "cache", "broker.session.timeout.ms": "30000"}))
	r.start(s, node.Binary(r), "server", file, "--cluster-id", id+"6g3nShT-eMCtK--X86sw").AwaitPort(r, s.addr, time.Minute)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	r.must(err)
	r.Cleanup(client.Close)
	s.client, s.admin = client, kadm.NewClient(client)
	return s
}

func (r *regions) start(in region, program string, args ...string) (p *process.Process) {
	in.host.Do(func() { p = process.Start(r, filepath.Base(program), exec.Command(program, args...)) })
	return p
}

func (r *regions) command(in region, args ...string) string {
	var out, errOut string
	var err error
	in.host.Do(func() { out, errOut, err = node.Run(r, "", args...) })
	if err != nil {
		r.Fatalf("%s: %v\n%s%s", args, err, out, errOut)
	}
	return out
}

func (r *regions) file(mode string) string {
	text := fmt.Sprintf("clusters=A,B\nA.bootstrap.servers=%s\nB.bootstrap.servers=%s\nA->B.enabled=true\n%s\n"+
		"emit.heartbeats.enabled=false\nsync.group.offsets.enabled=true\nsync.group.offsets.interval.seconds=10\n"+
		"refresh.topics.interval.seconds=10\n", r.a.addr, r.b.addr, mode)
	for of := range strings.SplitSeq(",offset-syncs.topic.,checkpoints.topic.,heartbeats.topic.,config.storage.,offset.storage.,status.storage.", ",") {
		text += of + "replication.factor=1\n"
	}
	return r.save(text)
}

func (r *regions) mirror(in region, mode, target string) {
	r.start(in, node.Binary(r), "mirror", "run", r.file(mode), "--clusters", target)
}

// fill creates a topic in A, with records that do not compress.
func (r *regions) fill(topic string, partitions, records, size int) {
	node.Await(r, "the topic", func() error {
		_, err := r.a.admin.CreateTopic(r.Context(), int32(partitions), 1, nil, topic)
		return err
	})
	noise := make([]byte, 200*size)
	rand.Read(noise)
	all := make([]*kgo.Record, records)
	for i := range all {
		all[i] = &kgo.Record{Topic: topic, Partition: int32(i * partitions / records), Value: noise[i%200*size:][:size]}
	}
	r.must(r.a.client.ProduceSync(r.Context(), all...).FirstErr())
}

// offsets returns the sum of a topic's last stable offsets in B.
func (r *regions) offsets(topic string) (sum int64) {
	ends, _ := r.b.admin.ListCommittedOffsets(r.Context(), topic) // the topic may not exist yet
	ends.Each(func(end kadm.ListedOffset) { sum += max(end.Offset, 0) })
	return sum
}

func (r *regions) copied() int64 { return r.offsets("t") }

func (r *regions) await(what string, done func() bool) time.Duration {
	began := time.Now()
	for ; !done(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 5*time.Minute {
			r.Fatalf("no progress: %s", what)
		}
	}
	return time.Since(began)
}

// stream returns the MB/s of a TCP connection from A to B, after its slow start.
func (r *regions) stream() float64 {
	var listener net.Listener
	var receiver net.Conn
	var err error
	r.a.host.Do(func() { listener, err = net.Listen("tcp", r.a.host.Addr(0)) })
	r.must(err)
	defer listener.Close()
	r.b.host.Do(func() { receiver, err = net.Dial("tcp", listener.Addr().String()) })
	r.must(err)
	defer receiver.Close()
	sender, err := listener.Accept()
	r.must(err)
	defer sender.Close()
	go io.Copy(sender, rand.Reader)
	const period = 4 * time.Second
	var received int64
	for range 2 {
		r.must(receiver.SetReadDeadline(time.Now().Add(period)))
		received, _ = io.Copy(io.Discard, receiver) // until the deadline
	}
	return float64(received) / 1e6 / period.Seconds()
}

// catchUp logs the rate at which a backlog arrives, after its first quarter. On a thin line it counts from the start of the process.
func (r *regions) catchUp(partitions, megabytes int, megabits float64, arrived func() int64, start func()) {
	records := int64(megabytes * 1e6 / recordBytes)
	r.fill("t", partitions, int(records), recordBytes)
	r.connect(megabits)
	line := megabits / 8
	if megabits == 0 {
		line = r.stream()
	}
	began, first := time.Now(), int64(0)
	start()
	if megabits == 0 {
		r.await("the first quarter", func() bool { return arrived() >= records/4 })
		began, first = time.Now(), arrived()
	}
	r.await("the backlog", func() bool { return arrived() >= records })
	rate := float64(records-first) * recordBytes / 1e6 / time.Since(began).Seconds()
	r.Logf("%.2f MB/s, which is %.2f of the line's %.2f MB/s", rate, rate/line, line)
}

// large runs 100 topics of ten partitions and 200 active groups. The mirror and the promotion run in A, far from the target.
func (r *regions) large(mode string) {
	const topics, partitions, steps, step = 100, 10, 30, 2 * time.Second
	topic := func(i int) string { return fmt.Sprint("t", i%topics) }
	var groups []string
	for i := range topics {
		r.fill(topic(i), partitions, partitions*(steps+10), 10)
		groups = append(groups, fmt.Sprint("g", i), fmt.Sprint("h", i))
	}
	var committed []time.Time // by offset
	commit := func() {
		committed = append(committed, time.Now())
		for i, group := range groups {
			var offsets kadm.Offsets
			for n := range int32(partitions) {
				offsets.AddOffset(topic(i), n, int64(len(committed)-1), -1)
			}
			node.Await(r, "a commit", func() error { return r.a.admin.CommitAllOffsets(r.Context(), group, offsets) })
		}
	}
	lowest := func() int {
		lowest := len(committed)
		fetched := r.b.admin.FetchManyOffsets(r.Context(), groups...)
		for i, group := range groups {
			lowest = min(lowest, int(fetched[group].Fetched[topic(i)][0].At))
		}
		return lowest
	}
	commit()
	commit()
	r.mirror(r.a, mode, "A,B")
	r.Logf("the first offsets: %.0f s", r.await("the first offsets", func() bool { return lowest() > 0 }).Seconds())

	var age, pause time.Duration
	for range steps {
		commit()
		time.Sleep(step)
		if missing := lowest() + 1; missing < len(committed) {
			age = max(age, time.Since(committed[missing]))
		}
	}
	r.Logf("the oldest commit that was not synchronized, with an interval of 10 s: %.0f s", age.Seconds())

	r.fill("new", 1, 1, 10)
	r.await("the new topic", func() bool {
		before := r.offsets(topic(0))
		r.must(r.a.client.ProduceSync(r.Context(), &kgo.Record{Topic: topic(0)}).FirstErr())
		pause = max(pause, r.await("a record", func() bool { return r.offsets(topic(0)) > before }))
		return r.offsets("new") > 0
	})
	r.Logf("the longest wait of a record while a topic was added: %.1f s", pause.Seconds())

	commit()
	began := time.Now()
	r.command(r.a, "mirror", "promote", r.file(mode), "B")
	r.Logf("a planned promotion: %.0f s", time.Since(began).Seconds())
	if got := lowest(); got < len(committed)-1 {
		r.Errorf("a group has the offset %d, want %d", got, len(committed)-1)
	}
}
