package mirror_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

func TestMain(m *testing.M) {
	testrun.Overlap()
	debug.SetGCPercent(300) // the tests start hundreds of nodes and clients, and collecting their garbage takes a third of the time
	os.Exit(m.Run())
}

const testTimeout = time.Minute

func await(t *testing.T, what string, f func() bool) {
	t.Helper()
	testrun.Await(t, testTimeout, what, f)
}

func plain(props map[string]string) ([]kgo.Opt, error) {
	return []kgo.Opt{kgo.SeedBrokers(strings.Split(props["bootstrap.servers"], ",")...), kgo.ClientID(props["client.id"])}, nil
}

type testLog struct{ t *testing.T }

func (l testLog) Write(b []byte) (int, error) {
	l.t.Logf("%s", bytes.TrimSpace(b))
	return len(b), nil
}

// layout is that of a mirror between A and B.
func layout(t *testing.T, a, b *kafkatest.Cluster, more string) *mirror.Layout {
	t.Helper()
	props := map[string]string{}
	for line := range strings.Lines(fmt.Sprintf(`clusters=A,B
A.bootstrap.servers=%s
B.bootstrap.servers=%s
replication.factor=1
offset-syncs.topic.replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset.storage.partitions=1
status.storage.partitions=1
A.offset.flush.interval.ms=200
B.offset.flush.interval.ms=200
refresh.topics.interval.seconds=1
refresh.groups.interval.seconds=1
sync.topic.configs.interval.seconds=1
emit.checkpoints.interval.seconds=1
sync.group.offsets.enabled=true
sync.group.offsets.interval.seconds=1
source.consumer.fetch.max.wait.ms=100
%s`, a.Addrs()[0], b.Addrs()[0], more)) {
		if key, value, is := strings.Cut(strings.TrimSpace(line), "="); is {
			props[key] = value
		}
	}
	l, err := mirror.Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// run mirrors between A and B until stop is called, or the test ends.
func run(t *testing.T, a, b *kafkatest.Cluster, more string) (r *mirror.Runner, stop func()) {
	t.Helper()
	r = &mirror.Runner{Layout: layout(t, a, b, more), Client: plain, Log: slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	return r, begin(t, r)
}

// begin runs a mirror until stop is called, or the test ends.
func begin(t *testing.T, r *mirror.Runner) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx) }()
	var stopped bool
	stop = func() {
		if cancel(); !stopped {
			stopped = true
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(stop)
	return stop
}

// A runner needs a layout alone: it reads the properties of its clients as Kafka's clients do.
func TestARunnerOfALayoutAlone(t *testing.T) {
	t.Parallel()
	for name, more := range map[string]string{
		"by names": "A->B.enabled=true\nA.consumer.auto.offset.reset=by_duration:P1D\nB.producer.compression.type=zstd",
		"a mesh":   "A->B.enabled=true\nB->A.enabled=true\nprovenance.header.enable=true",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := kafkatest.Start(t), kafkatest.Start(t)
			a.CreateTopic("orders", 1)
			produce(t, a, &kgo.Record{Topic: "orders", Value: []byte("old"), Timestamp: time.Now().Add(-48 * time.Hour)})
			produce(t, a, &kgo.Record{Topic: "orders", Value: []byte("new")})
			r := &mirror.Runner{Layout: layout(t, a, b, more)}
			topic, want := "A.orders", "new"
			if name == "a mesh" { // which needs all records
				topic, want = "orders", "old"
				r.Log = slog.New(slog.NewTextHandler(testLog{t}, nil)) // after a timeout, it tells a late election from a stall
			}
			begin(t, r)
			if got := string(read(t, b, topic, 1)[0][0].Value); got != want {
				t.Errorf("the first copy is %q, want %q", got, want)
			}
			if _, err := r.Status(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// read returns the next n records of a topic, by partition.
func read(t *testing.T, c *kafkatest.Cluster, topic string, n int) map[int32][]*kgo.Record {
	t.Helper()
	client := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	out := map[int32][]*kgo.Record{}
	for n > 0 {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { out[r.Partition] = append(out[r.Partition], r); n-- })
		if ctx.Err() != nil {
			t.Fatalf("%d records of %s are missing", n, topic)
		}
	}
	return out
}

func produce(t *testing.T, c *kafkatest.Cluster, records ...*kgo.Record) {
	t.Helper()
	if err := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func numbered(topic string, from, to int) (out []*kgo.Record) {
	for i := from; i < to; i++ {
		out = append(out, &kgo.Record{Topic: topic, Partition: int32(i % 2), Value: fmt.Append(nil, i)})
	}
	return out
}

func TestTopicsAndGroupsOfTwoClustersStayInStep(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("orders", 2, "retention.ms", "123456000")
	b.CreateTopic("orders", 1)
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond) // within the retention, which is first applied after 30 s
	produce(t, a, &kgo.Record{Topic: "orders", Partition: 1, Key: []byte("k"), Value: []byte{}, Timestamp: at, Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0, 1}}, {Key: "null"}}},
		&kgo.Record{Topic: "orders", Partition: 1, Key: []byte{}, Timestamp: at})
	produce(t, a, numbered("orders", 0, 300)...)
	produce(t, b, &kgo.Record{Topic: "orders", Value: []byte("of b")})
	runner, stop := run(t, a, b, "A->B.enabled=true\nB->A.enabled=true")

	copies := read(t, b, "A.orders", 302)
	first, second := copies[1][0], copies[1][1]
	if string(first.Key) != "k" || first.Value == nil || len(first.Value) != 0 || !first.Timestamp.Equal(at) || len(first.Headers) != 2 || !bytes.Equal(first.Headers[0].Value, []byte{0, 1}) || first.Headers[1].Value != nil {
		t.Errorf("%+v", first)
	}
	if second.Key == nil || second.Value != nil {
		t.Errorf("%+v", second)
	}
	for p, records := range copies {
		for i, r := range records {
			if want := fmt.Sprint(2*(i-2*int(p)) + int(p)); r.Headers == nil && r.Value != nil && string(r.Value) != want {
				t.Fatalf("record %d of partition %d is %s, want %s", i, p, r.Value, want)
			}
		}
	}
	if back := read(t, a, "B.orders", 1); string(back[0][0].Value) != "of b" {
		t.Errorf("%s", back[0][0].Value)
	}

	// A group at the end of one partition and in the middle of the other.
	admins := map[string]*kadm.Client{"a": kadm.NewClient(a.Client()), "b": kadm.NewClient(b.Client())}
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "orders", Partition: 0, At: 150, LeaderEpoch: -1, Metadata: "m"})
	offsets.Add(kadm.Offset{Topic: "orders", Partition: 1, At: 70, LeaderEpoch: -1})
	if _, err := admins["a"].CommitOffsets(t.Context(), "readers", offsets); err != nil {
		t.Fatal(err)
	}
	await(t, "the group in B", func() bool {
		o, err := admins["b"].FetchOffsets(t.Context(), "readers")
		end, _ := o.Lookup("A.orders", 0)
		middle, is := o.Lookup("A.orders", 1)
		if is && middle.At > 70 {
			t.Fatalf("the group skips records: %d", middle.At)
		}
		return err == nil && is && end.At == 150 && end.Metadata == "m"
	})

	// A setting changes and records come while the mirror is away; a partition comes while it runs.
	stop()
	value := "654321000"
	if _, err := admins["a"].AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: &value}}, "orders"); err != nil {
		t.Fatal(err)
	}
	produce(t, a, numbered("orders", 300, 400)...)
	flows, err := runner.Status(t.Context())
	if err != nil || len(flows) != 2 || flows[0].Err != nil || flows[0].Records != 100 || flows[0].Behind <= 0 || flows[1].Records != 0 {
		t.Errorf("%+v %v", flows, err)
	}
	run(t, a, b, "A->B.enabled=true\nB->A.enabled=true")
	if _, err := admins["a"].UpdatePartitions(t.Context(), 3, "orders"); err != nil {
		t.Fatal(err)
	}
	produce(t, a, &kgo.Record{Topic: "orders", Partition: 2, Value: []byte("new")})
	await(t, "the new partition", func() bool {
		topics, err := admins["b"].ListTopics(t.Context(), "A.orders")
		return err == nil && len(topics["A.orders"].Partitions) == 3
	})
	if again := read(t, b, "A.orders", 403); len(again[2]) != 1 || len(again[0]) != 200 {
		t.Errorf("%d and %d records", len(again[2]), len(again[0]))
	}
	await(t, "the new setting", func() bool {
		configs, err := admins["b"].DescribeTopicConfigs(t.Context(), "A.orders")
		if err != nil || len(configs) == 0 {
			return false
		}
		for _, c := range configs[0].Configs {
			if c.Key == "retention.ms" && c.MaybeValue() == value {
				return true
			}
		}
		return false
	})
	if beats := read(t, b, "A.heartbeats", 1); !bytes.HasPrefix(beats[0][0].Key, []byte("\x00\x01B\x00\x01A")) {
		t.Errorf("%q", beats[0][0].Key)
	}
	for name, admin := range admins {
		topics, err := admin.ListTopics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for topic := range topics {
			if strings.HasPrefix(topic, "A.B.") || strings.HasPrefix(topic, "B.A.") {
				t.Errorf("%s went round: %s has it", topic, name)
			}
		}
	}
}

// Positions and copies are in one transaction: a mirror that is stopped at any time copies no record twice, and none that was aborted.
func TestCopiesExactly(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 2)
	const exactly = "A->B.enabled=true\nB.exactly.once.source.support=enabled\nemit.heartbeats.enabled=false"
	aborted := a.Client(kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := aborted.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := aborted.ProduceSync(t.Context(), numbered("t", 5000, 5010)...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := aborted.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	produce(t, a, numbered("t", 0, 2000)...)
	_, stop := run(t, a, b, exactly)
	read(t, b, "A.t", 1)
	stop()
	produce(t, a, numbered("t", 2000, 3000)...)
	run(t, a, b, exactly)
	for p, records := range read(t, b, "A.t", 3000) {
		for i, r := range records {
			if string(r.Value) != fmt.Sprint(2*i+int(p)) {
				t.Fatalf("record %d of partition %d is %s", i, p, r.Value)
			}
		}
	}
}

func TestProcessesShareAFile(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 2)
	const shared = "A->B.enabled=true\ntasks.max=2\nemit.heartbeats.enabled=false\ndedicated.mode.enable.internal.rest=true\nlisteners=http://127.0.0.1:0\nB.scheduled.rebalance.max.delay.ms=0"
	_, first := run(t, a, b, shared)
	run(t, a, b, shared)
	produce(t, a, numbered("t", 0, 100)...)
	read(t, b, "A.t", 100)
	a.CreateTopic("u", 2) // whichever process has the connector, the tasks of both change
	produce(t, a, numbered("u", 0, 100)...)
	read(t, b, "A.u", 100)
	first()
	produce(t, a, numbered("u", 100, 200)...)
	read(t, b, "A.u", 200)
}

func TestAFlowWithinOneClusterDoesNotCopyItsCopies(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]string{"Default": "[A.first A.loop A.second first loop second]", "Identity": "[first loop second]"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Start(t)
			c.CreateTopic("loop", 2)
			produce(t, c, numbered("loop", 0, 2)...)
			var log tenancytest.Log
			begin(t, &mirror.Runner{Client: plain, Log: log.Logger(),
				Layout: layout(t, c, c, "A->B.enabled=true\nemit.heartbeats.enabled=false\nreplication.policy.class="+policy+"ReplicationPolicy")})
			for _, topic := range []string{"first", "second"} { // the plan for the second one has seen the copies of the others
				c.CreateTopic(topic, 2)
				produce(t, c, numbered(topic, 0, 2)...)
				if policy == "Default" {
					read(t, c, "A."+topic, 2)
				}
			}
			await(t, "the warning", func() bool { return log.Has("WARN", "would copy its own copies") })
			topics, err := kadm.NewClient(c.Client()).ListTopics(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			names := slices.DeleteFunc(topics.Names(), func(name string) bool { return strings.HasSuffix(name, "internal") })
			if got := fmt.Sprint(names); got != want {
				t.Errorf("the cluster has %s, want %s", got, want)
			}
		})
	}
}
