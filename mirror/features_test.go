package mirror_test

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/mirror"
)

// pair is two regions with flows in both directions, in one mode. A has the topic t with ten records, and B gets it as copy.
type pair struct {
	*world
	a, b       *site
	provenance bool
	copy       string
}

// keepNames has connector mode keep the names of topics too, which rules out a flow back.
func (p *pair) keepNames() {
	p.copy = "t"
	if !p.provenance {
		p.set("replication.policy.class=IdentityReplicationPolicy", "B->A.enabled=false")
	}
}

func (p *pair) offsets() []int64 { return []int64{p.a.offset("g", "t"), p.b.offset("g", p.copy)} }

func (p *pair) retention() []string {
	return []string{p.a.config("t", "retention.ms"), p.b.config(p.copy, "retention.ms")}
}

func (p *pair) users() [][]string { return [][]string{p.a.users("t"), p.b.users(p.copy)} }

// recreate replaces t in A before the mirror can restore it.
func (p *pair) recreate(configs ...string) {
	p.stop()
	_, err := p.a.admin.DeleteTopic(p.Context(), "t")
	p.must(err)
	p.a.CreateTopic("t", 1, configs...)
	p.run()
}

// probes checks what Probe says about the flow from A to B, and that it does not blame the flow back for a stall.
func (p *pair) probes(want error) {
	p.Helper()
	flows, err := p.runner.Status(p.Context())
	p.must(err)
	for _, f := range flows {
		p.must(f.Err)
		err := p.runner.Probe(p.Context(), f)
		if f.Source == "A" && !errors.Is(err, want) || f.Source == "B" && errors.Is(err, mirror.ErrStalled) {
			p.Fatalf("%s: got %v; A->B should have %v", f.Flow, err, want)
		}
	}
}

// byMode returns what is expected in the pair's mode.
func (p *pair) byMode(connectors, provenance string) string {
	if p.provenance {
		return provenance
	}
	return connectors
}

var features = map[string]func(p *pair){
	"processes join and leave": func(p *pair) {
		if !p.provenance {
			p.Skip("the workers need real ports; see TestProcessesShareAFile")
		}
		p.run()
		first := p.stop
		for i, change := range []func(){func() { p.run() }, func() { p.stop() }, func() { p.run() }, first} {
			change()
			p.settle()
			p.a.write("t", 1)
			p.b.write("t", 1)
			p.settle()
			p.is("records", []int{len(p.a.records("t")), len(p.b.records("t"))}, fmt.Sprint([]int{12 + 2*i, 12 + 2*i}))
		}
	},
	"topic configurations": func(p *pair) {
		p.run(`config.properties.exclude=segment\.ms`)
		p.a.configure("t", "segment.ms", "7000000")
		for _, value := range []string{"-1", "9000000"} {
			p.a.configure("t", "retention.ms", value)
			p.settle()
			p.is("retention", p.retention(), fmt.Sprint([]string{value, value}))
		}
		p.is("an excluded key", p.b.config(p.copy, "segment.ms"), "604800000")
		p.b.configure(p.copy, "retention.ms", "8000000")
		p.settle()
		p.is("after a change in B", p.retention(), p.byMode("[9000000 9000000]", "[8000000 8000000]"))
		p.stop()
		p.a.configure("t", "retention.ms", "-1")
		p.differs(true, "retention.ms=-1 in A")
		p.promote(p.b)
		p.is("after a promotion", p.retention(), "[-1 -1]")
	},
	"differences from the start": func(p *pair) {
		p.b.CreateTopic(p.copy, 1, "retention.ms", "8000000")
		p.a.grant(reads("billing", "t"))
		p.b.grant(reads("local", p.copy))
		p.run()
		if p.provenance {
			p.differs(true, "retention.ms=604800000 in A and 8000000 in B")
			p.differs(false, `B lacks "allow User:billing read topic:t"`)
			p.stop()
			p.run("provenance.initial.source=A")
		}
		p.is("retention", p.retention(), "[604800000 604800000]")
		p.is("ACLs", p.users(), "[[billing] [billing local]]")
	},
	"a topic that is recreated with the defaults": func(p *pair) {
		p.a.configure("t", "retention.ms", "-1")
		p.run("provenance.initial.source=A")
		p.recreate()
		p.is("retention", p.retention(), "[604800000 -1]")
		p.differs(false, "retention.ms=604800000 in A and -1 in B")
	},
	"a topic that is recreated with another configuration": func(p *pair) {
		p.run("provenance.initial.source=A")
		p.a.configure("t", "retention.ms", "9000000")
		p.settle()
		p.recreate("retention.ms", "-1")
		p.is("retention", p.retention(), p.byMode("[-1 -1]", "[-1 9000000]"))
		p.a.configure("t", "retention.ms", "8000000")
		p.settle()
		p.is("after the next change", p.retention(), "[8000000 8000000]")
	},
	"a topic that cannot be created": func(p *pair) {
		denied := rule("User:*", kmsg.ACLOperationCreate, p.copy+"t")
		denied.Permission = kmsg.ACLPermissionTypeDeny
		cluster := denied
		cluster.Kind, cluster.Name = kmsg.ACLResourceTypeCluster, "kafka-cluster"
		others := cluster
		others.Permission, others.Operation = kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationAll
		p.b.grant(others, denied, cluster)
		p.a.CreateTopic("tt", 1)
		p.a.write("tt", 3)
		p.run()
		p.is("copies of the other topic", len(p.b.records(p.copy)), "10")
		p.differs(true, "tt has 0 of 1 partition")
		p.b.revoke(denied, cluster)
		p.settle()
		p.is("copies", len(p.b.records(p.copy+"t")), "3")
		p.verify()
	},
	"a backlog that the target refuses": func(p *pair) {
		if !p.provenance {
			p.Skip("the task fails, as in MirrorMaker 2")
		}
		p.a.CreateTopic("tt", 1, "message.timestamp.before.max.ms", "5000")
		p.a.write("tt", 3)
		p.settle()
		p.run()
		p.a.write("t", 2)
		p.settle()
		p.is("copies", []int{len(p.b.records("t")), len(p.b.records("tt"))}, "[12 0]")
		p.a.configure("tt", "message.timestamp.before.max.ms", "9000000")
		p.settle()
		p.is("with a higher limit", len(p.b.records("tt")), "3")
		p.verify()
	},
	"records read again with one writing region": func(p *pair) {
		if !p.provenance {
			p.Skip("the logs do not interleave")
		}
		p.a.commit("g", "t", 2)
		p.run()
		p.a.write("t", 10)
		p.settle()
		groups, err := p.runner.Groups(p.Context())
		p.must(err)
		ends, err := p.b.admin.ListEndOffsets(p.Context(), "t")
		p.must(err)
		if markers := ends["t"][0].Offset - 20; len(groups) != 2 || groups[0].Again+groups[1].Again > markers {
			p.Fatalf("got %v, want at most the %d transaction markers", groups, markers)
		}
	},
	"a probe of a stopped mirror": func(p *pair) {
		p.run()
		p.probes(nil)
		p.stop()
		p.probes(mirror.ErrNotRunning)
	},
	"a probe of a stalled topic": func(p *pair) {
		p.run("sync.topic.acls.enabled=false")
		denied := rule("User:*", kmsg.ACLOperationWrite, p.copy)
		denied.Permission = kmsg.ACLPermissionTypeDeny
		p.b.grant(denied)
		p.a.write("t", 3)
		p.probes(mirror.ErrStalled)
	},
	"a probe of an old record that is filtered out": func(p *pair) {
		p.run("B.offset.flush.interval.ms=60000", "message.handler=filter", "message.handler.args=value!=old")
		produce(p.T, p.a.Cluster, &kgo.Record{Topic: "t", Value: []byte("old"), Timestamp: time.Now().Add(-time.Hour)})
		p.probes(nil)
	},
	"a probe of a failed task with nothing behind": func(p *pair) {
		if p.provenance {
			p.Skip("it has no tasks")
		}
		p.run()
		p.stop()
		p.run("A->B.transforms=bad", "A->B.transforms.bad.type=org.apache.kafka.connect.transforms.ExtractField$Value",
			"A->B.transforms.bad.field=x", "errors.restart=none")
		p.a.commit("g", "t", 5) // the transform fails on its checkpoint
		p.settle()
		p.probes(mirror.ErrStalled)
	},
	"a restart that began at the latest offset": func(p *pair) {
		p.run("A.consumer.auto.offset.reset=latest")
		p.stop()
		p.a.write("t", 3)
		p.run()
		p.is("copies", len(p.b.records(p.copy)), p.byMode("3", "13"))
	},
	"an offset before the first copy": func(p *pair) {
		p.a.CreateTopic("tt", 1)
		p.a.commit("g", "tt", 0)
		p.a.commit("g", "t", 2)
		trim(p.T, p.a.Cluster, "t", 3)
		p.run("sync.group.offsets.enabled=false")
		p.promote(p.b)
		p.is("offsets", []int64{p.b.offset("g", p.copy), p.b.offset("g", p.copy+"t")}, "[0 0]")
	},
	"the ledger forgets groups that are gone": func(p *pair) {
		const ledger = "mm2-sync-groups.internal"
		p.b.CreateTopic(ledger, 1, "cleanup.policy", "compact")
		p.a.commit("idle", "t", 1)
		for group, days := range map[string]int{"gone": 9, "idle": 9, "recent": 1} {
			produce(p.T, p.b.Cluster, &kgo.Record{Topic: ledger, Timestamp: time.Now().AddDate(0, 0, -days), Value: []byte(`{"revision":1}`),
				Key: fmt.Appendf(nil, `{"kind":"offset","cluster":"c","topic":"t","group":%q,"writer":"A-\u003eB"}`, group)})
		}
		p.run()
		removed := slices.DeleteFunc(p.b.records(ledger), func(r *kgo.Record) bool { return r.Value != nil })
		if len(removed) != 1 || !strings.Contains(string(removed[0].Key), "gone") {
			p.Fatalf("the ledger has %q", p.b.pairs(ledger))
		}
	},
	"ACLs": func(p *pair) {
		p.a.grant(reads("billing", "t"), reads("intern", "t"), rule("User:shop", kmsg.ACLOperationWrite, "t"))
		p.run()
		p.is("the copies", p.b.users(p.copy), p.byMode("[billing intern]", "[billing intern shop]"))
		p.stop()
		p.a.revoke(reads("intern", "t"))
		p.differs(true, `only B has "allow User:intern`)
		p.b.revoke(reads("billing", p.copy))
		p.run()
		p.is("after two revocations", p.users(), p.byMode("[[billing shop] []]", "[[shop] [shop]]"))
		group := reads("billing", "g")
		group.Kind = kmsg.ACLResourceTypeGroup
		p.a.grant(group)
		p.differs(false, `B lacks "allow User:billing read group:g"`)
	},
	"switches of one flow": func(p *pair) {
		p.a.commit("g", "t", 5)
		p.a.commit("other", "t", 5)
		p.run("A->B.sync.topic.configs.enabled=false", "A->B.sync.topic.acls.enabled=false", "A->B.refresh.topics.enabled=false",
			"A->B.groups=other")
		p.a.configure("t", "retention.ms", "-1")
		p.a.grant(reads("billing", "t"))
		p.a.CreateTopic("tt", 1)
		p.a.write("tt", 1)
		p.settle()
		p.is("B", fmt.Sprint(p.retention(), p.users(), p.offsets(), p.b.offset("other", p.copy), p.b.records(p.copy+"t")),
			"[-1 604800000] [[billing] []] [5 -1] 5 []")
	},
	"a reset and a deletion": func(p *pair) {
		p.a.commit("g", "t", 8)
		p.run()
		p.is("at first", p.offsets(), "[8 8]")
		p.a.commit("g", "t", 3)
		p.settle()
		p.is("after a reset", p.offsets(), "[3 3]")
		p.stop()
		_, err := p.a.admin.DeleteGroup(p.Context(), "g")
		p.must(err)
		p.run()
		p.is("after a deletion", p.offsets(), "[-1 3]")
		p.a.commit("g", "t", 1)
		p.settle()
		p.is("after a new start", p.offsets(), "[1 1]")
	},
	"a reset after a failover": func(p *pair) {
		p.a.commit("g", "t", 8)
		p.run()
		p.a.StopNode(1)
		p.promote(p.b)
		p.b.commit("g", p.copy, 2)
		p.promote(p.b)
		p.a.StartNode(1)
		time.Sleep(time.Minute)
		p.is("when A is back", p.offsets(), "[8 2]")
		p.differs(false, "it was reset in B")
		p.b.commit("g", p.copy, 9)
		p.settle()
		p.is("after the replay", p.offsets(), "[9 9]")
	},
	"a reset of two partitions after a drill": func(p *pair) {
		p.a.CreateTopic("tt", 2)
		writer := p.a.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		p.must(writer.ProduceSync(p.Context(), &kgo.Record{Topic: "tt"}, &kgo.Record{Topic: "tt", Partition: 1}).FirstErr())
		commit := func(at int64) {
			var offsets kadm.Offsets
			offsets.AddOffset("tt", 0, at, -1)
			offsets.AddOffset("tt", 1, at, -1)
			p.must(p.a.admin.CommitAllOffsets(p.Context(), "g", offsets))
		}
		commit(1)
		p.run()
		p.promote(p.b)
		commit(0)
		p.settle()
		p.differs(false, "tt-0 in B instead of 0")
		p.differs(false, "tt-1 to 0")
	},
	"no permission for the ledgers": func(p *pair) {
		denied := rule("User:*", kmsg.ACLOperationAll, "mm2-sync")
		denied.Permission, denied.Pattern = kmsg.ACLPermissionTypeDeny, kmsg.ACLResourcePatternTypePrefixed
		p.a.grant(denied)
		p.b.grant(denied)
		p.a.commit("g", "t", 8)
		p.run()
		p.is("offsets", p.offsets(), "[8 8]")
		p.a.write("t", 2)
		p.a.commit("g", "t", 9)
		p.settle()
		p.is("later", fmt.Sprint(len(p.b.records(p.copy)), p.offsets()), "12 [9 9]")
		p.promote(p.b)
		p.promote(p.a)
		p.differs(false, "needs Create, Read and Write on mm2-sync.internal")
	},
	"no permission for the source's ledgers": func(p *pair) {
		denied := rule("User:*", kmsg.ACLOperationAll, "mm2-sync")
		denied.Permission, denied.Pattern = kmsg.ACLPermissionTypeDeny, kmsg.ACLResourcePatternTypePrefixed
		p.a.grant(denied)
		p.run("B->A.enabled=false")
		p.a.grant(reads("joiner", "t"))
		p.settle()
		p.is("users", p.b.users(p.copy), "[joiner]")
	},
	"handlers and transforms": func(p *pair) {
		produce(p.T, p.a.Cluster, &kgo.Record{Topic: "t", Value: []byte("x"), Headers: []kgo.RecordHeader{{Key: "email", Value: []byte("e")}}},
			&kgo.Record{Topic: "t", Value: []byte("y"), Headers: []kgo.RecordHeader{{Key: "private"}}})
		p.run("message.handler=filter", "message.handler.args=value=[a-z]", "A->B.transforms=drop,filter",
			"A->B.transforms.drop.type=org.apache.kafka.connect.transforms.DropHeaders", "A->B.transforms.drop.headers=email",
			"A->B.transforms.filter.type=org.apache.kafka.connect.transforms.Filter", "A->B.transforms.filter.predicate=p",
			"A->B.predicates=p", "A->B.predicates.p.type=org.apache.kafka.connect.transforms.predicates.HasHeaderKey", "A->B.predicates.p.name=private")
		copies := p.b.records(p.copy)
		p.is("copies", len(copies), "1")
		p.is("the header", strings.Contains(fmt.Sprint(copies[0].Headers), "email"), "false")
		p.verify()
	},
	"a large record": func(p *pair) {
		p.a.configure("t", "max.message.bytes", "5000000")
		large := &kgo.Record{Topic: "t", Value: make([]byte, 2_000_000)}
		rand.NewChaCha8([32]byte{}).Read(large.Value)
		p.must(p.a.Client(kgo.ProducerBatchMaxBytes(5_000_000)).ProduceSync(p.Context(), large).FirstErr())
		p.run()
		p.is("copies", len(p.b.records(p.copy)), "11")
	},
	"config providers, client properties and metrics": func(p *pair) {
		secrets := filepath.Join(p.TempDir(), "secrets")
		p.must(os.WriteFile(secrets, []byte("servers=A:1"), 0o600))
		p.a.commit("g", "t", 8)
		p.run("config.providers=file", "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
			"A.bootstrap.servers=${file:"+secrets+":servers}", "A->B.consumer.client.id=reader", "A->B.producer.override.client.id=writer")
		p.is("copies", len(p.b.records(p.copy)), "10")
		p.verify()
		for _, id := range []string{"reader", "writer"} {
			_, used := p.ids.Load(id)
			p.is("the client id "+id, used, "true")
		}
		var metrics strings.Builder
		p.runner.Metrics(&metrics)
		for _, name := range []string{"record_age_ms_max", "checkpoint_latency_ms_max"} {
			p.is(name, strings.Contains(metrics.String(), name), "true")
		}
	},
	"an empty alias": func(p *pair) {
		p.run("source.cluster.alias=", "replication.policy.separator=", "B->A.enabled=false")
		p.is("copies", len(p.b.records("t")), "10")
		p.verify()
	},
	"retained records": func(p *pair) {
		p.run()
		trim(p.T, p.b.Cluster, p.copy, 6)
		p.differs(true, "A retains the offsets 0 to 5")
		trim(p.T, p.a.Cluster, "t", 6)
		p.verify()
	},
	"a purged repartition topic": func(p *pair) {
		const topic = "app-words-repartition"
		p.keepNames()
		p.a.CreateTopic(topic, 1)
		p.a.write(topic, 2)
		p.run()
		p.stop()
		p.a.write(topic, 8)
		trim(p.T, p.a.Cluster, topic, 7)
		p.a.commit("app", topic, 5)
		flows, _ := p.runner.Status(p.Context())
		p.is("lost, while the application has not processed them", flows[0].Lost(), "5")
		p.a.commit("app", topic, 7)
		p.run()
		p.promote(p.b)
		resume := p.b.offset("app", topic)
		p.is("unprocessed records", len(slices.DeleteFunc(p.b.records(topic), func(r *kgo.Record) bool { return r.Offset < resume })), "3")
		p.verify()
	},
	"a standby registry that has written before": func(p *pair) {
		p.keepNames()
		primary, standby := p.a.startRegistry(), p.b.startRegistry()
		standby.setLevel(sr.CompatNone)
		primary.register("order")
		p.run("message.handler=filter", "message.handler.args=topic=t")
		p.is("the primary's level", primary.Client().Compatibility(p.Context())[0].Level, "BACKWARD")
		standby.setLevel(sr.CompatFull)
		primary.register("refund")
		p.settle()
		p.is("subjects", fmt.Sprint(primary.subjects(), standby.subjects()), "[order refund] [order refund]")
		p.verify()
	},
	"registries that conflict": func(p *pair) {
		p.keepNames()
		primary, standby := p.a.startRegistry(), p.b.startRegistry()
		primary.register("order")
		standby.register("refund")
		p.run()
		p.is("copies", len(p.b.records("t")), "10")
		p.is("subjects", fmt.Sprint(primary.subjects(), standby.subjects()), "[order] [refund]")
		p.differs(true, `schema id 1 is "order" version 1 in A and "refund" version 1 in B`)
		for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
			_, err := standby.Client().DeleteSubject(p.Context(), "refund", how)
			p.must(err)
		}
		p.settle()
		p.is("after the deletion", fmt.Sprint(primary.subjects(), standby.subjects()), "[order] [order]")
		p.verify()
	},
	"registries that are not mirrored": func(p *pair) {
		p.a.startRegistry().register("order")
		p.b.startRegistry().register("refund")
		p.run("topics=t")
		p.differs(true, "schema id 1")
	},
	"Connect in both regions": func(p *pair) {
		p.keepNames()
		primary, _ := p.a.startWorker("etl")
		time.Sleep(time.Second)
		_, stop := p.b.startWorker("etl")
		add := p.feed(primary, "t")
		add(1)
		p.run()
		stop()
		add(2)
		standby, _ := p.b.startWorker("etl")
		add(2)
		p.is("the standby has connectors", standby.Busy(), "false")
		p.is("records", []int{len(p.a.records("t")), len(p.b.records("t"))}, "[15 15]")
		p.differs(false, "etl-configs is not copied")
		p.verify()
	},
	"a cold standby of Connect": func(p *pair) {
		p.keepNames()
		primary, stop := p.a.startWorker("connect")
		add := p.feed(primary, "t")
		p.run()
		add(2)
		p.stop()
		p.run()
		add(3)
		stop()
		p.promote(p.b)
		_, stop = p.b.startWorker("connect")
		add(1)
		p.is("records after the failover", len(p.b.records("t")), "16")
		if p.provenance {
			stop()
			p.promote(p.a)
			p.a.startWorker("connect")
			add(1)
			p.is("records after the failback", len(p.a.records("t")), "17")
			p.b.startWorker("connect")
			p.settle()
			p.differs(false, "connectors may run twice")
		}
	},
	"findings reuse their connections": func(p *pair) {
		p.run("refresh.topics.enabled=false", "refresh.groups.enabled=false", "B->A.enabled=false")
		time.Sleep(70 * time.Second)
		before := p.dials.Load()
		time.Sleep(2 * time.Minute)
		if n := p.dials.Load() - before; n > 12 {
			p.Errorf("four looks have opened %d connections", n)
		}
	},
}

func newPair(t *testing.T, provenance bool) *pair {
	w := newWorld(t, map[string]string{"clusters": "A,B"})
	p := &pair{world: w, a: w.sites["A"], b: w.sites["B"], provenance: provenance}
	p.copy = p.byMode("A.t", "t")
	p.set("A->B.enabled=true", "B->A.enabled=true", "sync.group.offsets.enabled=true", "emit.heartbeats.enabled=false",
		fmt.Sprint("provenance.header.enable=", p.provenance))
	p.a.CreateTopic("t", 1)
	p.a.write("t", 10)
	return p
}

// inModes runs each scenario with a new pair in each of the modes.
func inModes(t *testing.T, scenarios map[string]func(*pair), modes ...string) {
	t.Parallel()
	drawn := testrun.Sample(t, 7)
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		for _, mode := range modes {
			if !drawn() {
				continue
			}
			t.Run(name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { scenarios[name](newPair(t, mode == "provenance")) })
			})
		}
	}
}

func TestEveryFeatureInBothModes(t *testing.T) { inModes(t, features, "connectors", "provenance") }

func TestARegionWhoseHandshakeFailsIsNotLost(t *testing.T) {
	t.Parallel()
	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	untrusted.StartTLS()
	defer untrusted.Close()
	for _, algorithm := range []string{"https", ""} {
		l, err := mirror.Parse(map[string]string{"clusters": "A,B", "bootstrap.servers": untrusted.Listener.Addr().String(),
			"security.protocol": "SSL", "ssl.endpoint.identification.algorithm": algorithm, "A->B.enabled": "true"})
		if err != nil {
			t.Fatal(err)
		}
		flows, _ := (&mirror.Runner{Layout: l}).Status(t.Context())
		if s := flows[0]; s.Away || !strings.Contains(fmt.Sprint(s.Doubt()), "certificate") {
			t.Errorf("away: %t, %v", s.Away, s.Err)
		}
	}
}
