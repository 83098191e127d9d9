package mirror

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// patience is for a JVM on a busy machine.
const patience = 3 * time.Minute

// small are the options of a JVM that starts fast.
var small = []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"}

// file is what both mirrors run: from A to B, and on to C, which is A's cluster under another name.
func file(t *testing.T, a, b string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "mm2.properties")
	text := fmt.Sprintf(`clusters=A,B,C
A.bootstrap.servers=%[1]s
B.bootstrap.servers=%[2]s
C.bootstrap.servers=%[1]s
A->B.enabled=true
A->B.topics=t
B->C.enabled=true
B->C.topics=A\\.t
emit.heartbeats.enabled=false
replication.factor=1
offset-syncs.topic.replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset.storage.partitions=1
status.storage.partitions=1
offset.flush.interval.ms=500
A.offset.flush.interval.ms=500
B.offset.flush.interval.ms=500
C.offset.flush.interval.ms=500
refresh.topics.interval.seconds=1
refresh.groups.interval.seconds=1
emit.checkpoints.interval.seconds=1
sync.group.offsets.enabled=true
sync.group.offsets.interval.seconds=1
offset.lag.max=0
A.scheduled.rebalance.max.delay.ms=0
B.scheduled.rebalance.max.delay.ms=0
C.scheduled.rebalance.max.delay.ms=0
A.session.timeout.ms=6000
B.session.timeout.ms=6000
C.session.timeout.ms=6000
A.heartbeat.interval.ms=1000
B.heartbeat.interval.ms=1000
C.heartbeat.interval.ms=1000
`, a, b)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func client(t *testing.T, addr string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(time.Second), kgo.FetchMaxWait(200 * time.Millisecond)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Apache Kafka -> Millrace -> Apache Kafka, with Java's mirror, ours, and Java's again on the same file: each goes on where the other stopped, and
// Java's client reads the checkpoints of both.
func TestMirrorsTakeOverFromEachOther(t *testing.T) {
	kafka, own := oracle.Start(t, nil), node.Start(t, map[string]string{"offsets.topic.num.partitions": "4"})
	config := file(t, kafka.Addr, own.Addr)
	admins := map[string]*kadm.Client{"A": kadm.NewClient(client(t, kafka.Addr)), "B": kadm.NewClient(client(t, own.Addr))}
	if _, err := admins["A"].CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	producer := client(t, kafka.Addr)
	topics := map[string]*kgo.Client{}
	for name, addr := range map[string]string{"A.t": own.Addr, "B.A.t": kafka.Addr} {
		topics[name] = client(t, addr, kgo.ConsumeTopics(name))
	}
	total := 0
	for _, java := range []bool{true, false, true} {
		for range 100 {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Append(nil, total)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			total++
		}
		want := int64(total) // what Java's mirror translates exactly is the end; ours, any offset
		if !java {
			want -= 10
		}
		offsets := kadm.Offsets{}
		offsets.AddOffset("t", 0, want, -1)
		if err := admins["A"].CommitAllOffsets(t.Context(), "readers", offsets); err != nil {
			t.Fatal(err)
		}
		name, cmd := "millrace mirror", exec.Command(node.Binary(t), "mirror", "run", config)
		if java {
			name, cmd = "MirrorMaker 2", exec.Command("java", append(append([]string{}, small...), "-cp", oracle.ClassPath(t, "connect"), "org.apache.kafka.connect.mirror.MirrorMaker", config)...)
		}
		mirror := process.Start(t, name, cmd)
		for topic, reader := range topics {
			for i := total - 100; i < total; {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				fetches := reader.PollFetches(ctx)
				if mirror.Exited() {
					t.Fatalf("%s ended before record %d of %s\n%s", name, i, topic, mirror.Output())
				}
				if ctx.Err() != nil {
					testrun.TimedOut(t, "%s: record %d of %s did not come\n%s", name, i, topic, mirror.Output())
				}
				cancel()
				fetches.EachRecord(func(r *kgo.Record) {
					if string(r.Value) != fmt.Sprint(i) {
						t.Fatalf("%s: record %s of %s comes, not %d", name, r.Value, topic, i)
					}
					i++
				})
			}
		}
		// The offset in B, by the group itself and by Java's client from the checkpoints.
		for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
			moved, err := admins["B"].FetchOffsets(t.Context(), "readers")
			at, _ := moved.Lookup("A.t", 0)
			onward, _ := admins["A"].FetchOffsets(t.Context(), "readers")
			further, _ := onward.Lookup("B.A.t", 0)
			if err == nil && at.At == want && further.At == want {
				break
			}
			if at.At > want || further.At > want {
				t.Fatalf("%s: the group skips records: %d and %d, not %d", name, at.At, further.At, want)
			}
			if time.Now().After(deadline) {
				testrun.TimedOut(t, "%s: the group is at %d and %d, not at %d (%v)\n%s", name, at.At, further.At, want, err, mirror.Output())
			}
		}
		out, errOut, err := process.Run(patience, "java", append(append([]string{}, small...), "-cp", oracle.ClassPath(t, "connect"), "Translate.java", own.Addr, "A", "readers")...)
		if want := fmt.Sprintf("A.t 0 %d", want); err != nil || strings.TrimSpace(out) != want {
			t.Errorf("%s: RemoteClusterUtils.translateOffsets returns %q, want %q (%v)\n%s", name, out, want, err, errOut)
		}
		if err := mirror.Stop(t, patience); err != nil && !java {
			t.Errorf("%s: %v", name, err)
		}
	}
}
