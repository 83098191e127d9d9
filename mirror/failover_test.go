package mirror_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// regions are clusters with the same topics, and a mirror between all of them.
type regions struct {
	t        *testing.T
	names    []string
	clusters map[string]*kafkatest.Cluster
	runner   *mirror.Runner
	stop     func()
}

func startRegions(t *testing.T, more map[string]string, names ...string) *regions {
	t.Helper()
	props := map[string]string{"clusters": strings.Join(names, ","), "provenance.header.enable": "true", "replication.factor": "1", "offset.storage.replication.factor": "1",
		"checkpoints.topic.replication.factor": "1", "refresh.topics.interval.seconds": "1", "sync.group.offsets.enabled": "true", "sync.group.offsets.interval.seconds": "1"}
	m := &regions{t: t, names: names, clusters: map[string]*kafkatest.Cluster{}}
	for _, name := range names {
		c := kafkatest.Start(t)
		c.CreateTopic("orders", 1)
		m.clusters[name] = c
		props[name+".bootstrap.servers"] = c.Addrs()[0]
		props[name+".consumer.fetch.max.wait.ms"] = "50"
		for _, other := range names {
			if other != name {
				props[name+"->"+other+".enabled"] = "true"
			}
		}
	}
	for key, value := range more {
		props[key] = value
	}
	l, err := mirror.Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	m.runner = &mirror.Runner{Layout: l, Client: plain, Log: slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- m.runner.Run(ctx) }()
	m.stop = func() {
		if cancel(); ended != nil {
			if err := <-ended; err != nil {
				t.Error(err)
			}
			ended = nil
		}
	}
	t.Cleanup(func() { m.stop() })
	return m
}

func (m *regions) promote(region string) {
	m.t.Helper()
	took, err := m.runner.Promote(m.t.Context(), region, testTimeout)
	if err != nil || took.Missing() != 0 {
		m.t.Fatalf("going to %s: %+v %v", region, took, err)
	}
	for _, f := range took.Flows {
		if f.Err != nil {
			m.t.Fatal(f.Err)
		}
	}
}

// member reads as a group without knowing of mirrors: some records, which it commits.
func member(t *testing.T, c *kafkatest.Cluster, n int) (got []string) {
	t.Helper()
	client, err := kgo.NewClient(append(c.KafkaOpts(), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for len(got) < n {
		fetches := client.PollRecords(ctx, n-len(got))
		if ctx.Err() != nil {
			t.Fatalf("%d records of %d came", len(got), n)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if err := client.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	return got
}

// One region writes: a group of any client goes to the other and back, and reads each record once.
func TestAGroupFailsOverAndBack(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	m := startRegions(t, nil, "eu", "us")
	written, read := 0, 0
	for turn := range 4 {
		region := m.names[turn%2]
		var records []*kgo.Record
		for range 100 {
			records = append(records, &kgo.Record{Topic: "orders", Value: fmt.Append(nil, written)})
			written++
		}
		produce(t, m.clusters["eu"], records...)
		m.promote(region)
		for _, value := range member(t, m.clusters[region], 60+10*turn) {
			if value != fmt.Sprint(read) {
				t.Fatalf("turn %d in %s: record %s comes, not %d", turn, region, value, read)
			}
			read++
		}
	}
	m.verify()
}

func TestAGroupLeavesALostRegion(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	m := startRegions(t, map[string]string{"sync.group.offsets.enabled": "false", "emit.checkpoints.interval.seconds": "1"}, "eu", "us")
	produce(t, m.clusters["eu"], &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"})
	read(t, m.clusters["us"], "orders", 2)
	commitAt(t, m.clusters["eu"], "orders", 1)
	testrun.Await(t, testTimeout, "a checkpoint", func() bool {
		ends, _ := kadm.NewClient(m.clusters["us"].Client()).ListEndOffsets(t.Context(), "eu.checkpoints.internal")
		end, _ := ends.Lookup("eu.checkpoints.internal", 0)
		return end.Offset > 0
	})
	m.stop()
	m.clusters["eu"].StopNode(1)
	took, err := m.runner.Promote(t.Context(), "us", testTimeout)
	if err != nil || !took.Flows[0].Away || fmt.Sprint(took.Moved) != "[readers]" {
		t.Fatalf("%+v %v", took, err)
	}
}

func commitAt(t *testing.T, c *kafkatest.Cluster, topic string, at int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, at, -1)
	testrun.Await(t, testTimeout, "the commit", func() bool {
		return kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), "readers", offsets) == nil
	})
}

func TestOnlyGroupsThatGoBackNeedTheIndexInTheSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const index = "mm2-offset-index.B.internal"
	a := kafkatest.Start(t, kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	b := kafkatest.Start(t)
	admin := kadm.NewClient(a.Client())
	rule := kadm.NewACLs().Topics(index).ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").DenyHosts("*").Operations(kadm.OpAll)
	if _, err := admin.CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	a.CreateTopic("t", 2)
	produce(t, a, numbered("t", 0, 10)...)
	commitAt(t, a, "t", 4)
	r, _ := run(t, a, b, "A->B.enabled=true\nemit.heartbeats.enabled=false\nsync.group.offsets.enabled=false")
	read(t, b, "A.t", 10)
	if took, err := r.Promote(t.Context(), "B", testTimeout); err != nil || fmt.Sprint(took.Moved) != "[readers]" {
		t.Fatalf("%+v %v", took, err)
	}
	a.CreateTopic("B.t", 1)
	commitAt(t, a, "B.t", 0)
	if _, err := r.Promote(t.Context(), "B", testTimeout); err == nil || !strings.Contains(err.Error(), index) {
		t.Errorf("with a group that goes back: %v", err)
	}
}

func (m *regions) verify() {
	m.t.Helper()
	flows, err := m.runner.Verify(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	for _, f := range flows {
		if f.Err != nil || len(f.Differences) > 0 || f.Records == 0 {
			m.t.Errorf("%s: %+v", f.Flow, f)
		}
	}
}

// All regions write: a Reader goes round and reads each record once. Another client reads some again, and skips none; status says how many.
func TestAReaderOfSeveralRegions(t *testing.T) {
	longRun(t)
	t.Parallel()
	m := startRegions(t, nil, "eu", "us", "asia")
	written := 0
	write := func() {
		for range 10 {
			for _, name := range m.names {
				produce(t, m.clusters[name], &kgo.Record{Topic: "orders", Value: fmt.Append(nil, name, written)})
			}
			written++
		}
	}
	step := func() context.Context {
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		t.Cleanup(cancel)
		return ctx
	}
	write()
	seen := map[string]int{}
	for _, value := range member(t, m.clusters["asia"], 7) { // another client of the same group is first
		seen[value]++
	}
	var reader *mirror.Reader
	for turn := range 6 {
		c := m.clusters[m.names[turn%3]]
		write()
		if turn < 4 {
			m.promote(m.names[turn%3])
		} // else as when a region is lost
		ctx := step()
		var err error
		if reader == nil {
			reader, err = mirror.NewReader(ctx, "readers", []string{"orders"}, c.KafkaOpts()...)
		} else if turn == 3 { // another process
			reader, err = mirror.NewReader(ctx, "readers", []string{"orders"}, c.KafkaOpts()...)
		} else {
			err = reader.Move(ctx, c.KafkaOpts()...)
		}
		if err != nil {
			t.Fatal(err)
		}
		for want := len(seen) + 20; len(seen) < want; {
			records, err := reader.Poll(ctx)
			if err != nil || ctx.Err() != nil {
				t.Fatal(err, ctx.Err(), len(seen))
			}
			for _, r := range records {
				if seen[string(r.Value)]++; seen[string(r.Value)] > 1 {
					t.Fatalf("turn %d: %s comes twice", turn, r.Value)
				}
			}
			if err := reader.Commit(ctx); err != nil {
				t.Fatal(err)
			}
		}
		if turn == 2 {
			reader.Close()
		}
	}
	for ctx := step(); len(seen) < 3*written; {
		records, err := reader.Poll(ctx)
		if err != nil || ctx.Err() != nil {
			t.Fatalf("%d records of %d: %v", len(seen), 3*written, err)
		}
		for _, r := range records {
			seen[string(r.Value)]++
		}
	}
	reader.Close()
	groups, err := m.runner.Groups(step())
	if err != nil || len(groups) != 3 {
		t.Errorf("%+v %v", groups, err)
	}
	m.verify()
}

func TestVerifyFindsWhatIsMissing(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 2, "retention.ms", "-1")
	a.CreateTopic("keys", 1, "cleanup.policy", "compact")
	made := func(topic string) []*kgo.Record {
		records := numbered(topic, 0, 2500)
		for _, r := range records {
			r.Timestamp = time.UnixMilli(1700000000000)
		}
		return records
	}
	produce(t, a, made("t")...)
	produce(t, a, &kgo.Record{Topic: "keys", Key: []byte("k"), Value: []byte("1")})
	r, stop := run(t, a, b, "A->B.enabled=true\nemit.heartbeats.enabled=false\nheartbeats.replication.enabled=false")
	read(t, b, "A.t", 2500)
	read(t, b, "A.keys", 1)
	stop()
	check := func(want ...string) {
		t.Helper()
		flows, err := r.Verify(t.Context())
		if err != nil || len(flows) != 1 || flows[0].Err != nil || flows[0].Records != 2501 {
			t.Fatalf("%+v %v", flows, err)
		}
		var got []string
		for _, d := range flows[0].Differences {
			got = append(got, d.String())
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("%q, want %q", got, want)
		}
	}
	check()
	// Another writer has a value of its own for a key, and the target's topic begins anew with other records.
	produce(t, b, &kgo.Record{Topic: "A.keys", Key: []byte("k"), Value: []byte("2")})
	admin := kadm.NewClient(b.Client())
	if _, err := admin.DeleteTopic(t.Context(), "A.t"); err != nil {
		t.Fatal(err)
	}
	b.CreateTopic("A.t", 2, "retention.ms", "-1")
	other := made("A.t")
	other[2400].Value = []byte("changed")
	produce(t, b, other...)
	check(`keys-0: the key "k" has another value`, "t-0: records 1000 to 1249 of A are not the same")
}
