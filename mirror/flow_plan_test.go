package mirror

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/access"
)

// properties reads lines of KEY = VALUE.
func properties(text string) map[string]string {
	props := map[string]string{}
	for line := range strings.Lines(text) {
		if key, value, is := strings.Cut(line, "="); is {
			props[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	return props
}

const three = `clusters = A, B, C
	bootstrap.servers = localhost:1
	`
const headers = "provenance.header.enable = true\n"
const identity = "replication.policy.class = IdentityReplicationPolicy\n"

func TestPlan(t *testing.T) {
	for _, c := range []struct{ name, file, proof, fault string }{
		{"active-active by names", three + "A->B.enabled=true\nB->A.enabled = true", "Names:", ""},
		{"none", three, "", "A->C.enabled = true"},
		{"an alias with the separator", "clusters=us.west, B\nbootstrap.servers=x:1\nus.west->B.enabled=true", "", `us.west contains the separator "."`},
		{"one way", three + identity + "A->B.enabled=true\nB->C.enabled=true\nA->C.enabled=true", "Topology:", ""},
		{"a way round", three + identity + "A->B.enabled=true\nB->C.enabled=true\nC->A.enabled=true", "", "A -> B -> C -> A"},
		{"a topic for each direction", three + identity + "A->B.enabled=true\nB->A.enabled=true\nA->B.topics=a, b\\.c\nB->A.topics=d", "Topology:", ""},
		{"one topic goes round", three + identity + "A->B.enabled=true\nB->A.enabled=true\nA->B.topics=a, b\nB->A.topics=b.*", "", "topic b goes round: A -> B -> A"},
		{"names cut a way round", three + "A->B.enabled=true\nB->A.enabled=true\nB->A.replication.policy.class=" + identityPolicy, "Topology:", ""},
		{"a mesh", three + headers + "A->B.enabled=true\nB->C.enabled=true\nC->A.enabled=true", "each of the 3 regions", ""},
		{"a mesh with a dead end", three + headers + "A->B.enabled=true\nB->A.enabled=true\nA->C.enabled=true", "", "records of C never reach A"},
		{"a filter in a mesh", three + headers + "A->B.enabled=true\nB->A.enabled=true\nA->B.topics=a", "", "choose different topics"},
		{"a way back without headers", three + "A->B.enabled=true\nB->A.enabled=true\nA->B.provenance.header.enable=true\n" + identity, "", "B->A copies records without provenance"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, err := Parse(properties(c.file))
			if err != nil {
				t.Fatal(err)
			}
			p, err := l.Plan()
			if err != nil {
				t.Fatal(err)
			}
			if faults := strings.Join(p.Faults, "\n"); (faults == "") != (c.fault == "") || !strings.Contains(faults, c.fault) || !strings.Contains(p.String(), c.proof) {
				t.Errorf("%s\nfaults: %s", p, faults)
			}
		})
	}
}

// A setting that is mistyped is named, and those of MirrorMaker 2 are not.
func TestSettingsThatNothingReads(t *testing.T) {
	l, err := Parse(properties(three + `A->B.enabled = true
		A->B.topic = orders
		sync.group.offset.enabled = true
		exactly.once.source.support = enabled
		topic.filter.class = com.example.Mine
		A.consumer.fetch.max.bytes = 1
		A.consumer.acks = all
		A.producer.compresion.type = gzip
		B.exactly.once.source.support = enabled
		A->B.consumer.auto.offset.reset = latest
		A->B.source.cluster.request.timeout.ms = 1
		A->B.source.cluster.sasl.mechanism = PLAIN
		A->B.topics = orders
		group.filter.class = org.apache.kafka.connect.mirror.DefaultGroupFilter
		offset.storage.partitions = 5
		transforms.x.type = Y
		tasks.max = 2
		sasl.mechanism = PLAIN`))
	if err != nil {
		t.Fatal(err)
	}
	p, err := l.Plan()
	if got, want := strings.Join(p.Unread, " "), "A->B.source.cluster.request.timeout.ms A->B.topic A.consumer.acks A.producer.compresion.type exactly.once.source.support sync.group.offset.enabled"; err != nil || got != want || !strings.Contains(p.String(), "A->B.topic, ") {
		t.Errorf("%s, want %s: %v", got, want, err)
	}
	if !strings.Contains(p.String(), "The nearest known key to A->B.topic is A->B.topics.") {
		t.Errorf("no nearest key in %s", p)
	}
	if len(p.Faults) != 1 || !strings.HasPrefix(p.Faults[0], "A->B: topic.filter.class is supported only as") {
		t.Errorf("the faults are %q", p.Faults)
	}
}

func TestWhatAFileChooses(t *testing.T) {
	for line, want := range map[string]string{
		"topics.blacklist = secret.*":                       "_schemas orders",
		"topics.blacklist = secret.*\ntopics.exclude = o.*": "_schemas secrets",
		"topics = ^(?!_|secret).*":                          "orders",
		"topics = (?P<go>[[:alpha:]]+)":                     "orders secrets",
	} {
		l, err := Parse(properties(three + "A->B.enabled = true\n" + line))
		if err != nil {
			t.Errorf("%s: %v", line, err)
			continue
		}
		planned, _ := l.Flows()
		c, _ := sourceKeys.Parse(l.connector("A", "B", "MirrorSourceConnector"))
		running, _ := flowOf(c)
		for _, f := range []Flow{planned[0], running} {
			got := slices.DeleteFunc([]string{"_schemas", "orders", "secrets"}, func(topic string) bool { return !f.selectsTopic(topic, false) })
			if strings.Join(got, " ") != want {
				t.Errorf("%s copies %q, want %s", line, got, want)
			}
		}
	}
}

// The connectors of a flow get only their own keys, so that their worker has nothing to warn of.
func TestConnectorsGetTheirOwnKeys(t *testing.T) {
	l, err := Parse(properties(three + "A->B.enabled = true\ngroups = g\nreplication.factor = 1\nB.offset.flush.interval.ms = 1\nB.ssl.truststore.type = PEM\nA.consumer.fetch.max.bytes = 1"))
	if err != nil {
		t.Fatal(err)
	}
	props := ownKeys(new(Connectors).source(), l.connector("A", "B", "MirrorSourceConnector"))
	const want = "connector.class enabled name replication.factor source.cluster.alias source.cluster.bootstrap.servers source.consumer.fetch.max.bytes " +
		"target.cluster.alias target.cluster.bootstrap.servers target.cluster.ssl.truststore.type"
	if got := strings.Join(slices.Sorted(maps.Keys(props)), " "); got != want {
		t.Errorf("got %s", got)
	}
}

func TestMistakesInAFile(t *testing.T) {
	for file, want := range map[string]string{
		"":                                      "clusters is not set",
		"clusters=A,B\nA.bootstrap.servers=x:1": "B.bootstrap.servers is not set",
		three + "A->D.enabled=true":             "A->D.enabled is about a cluster",
		three + "A->A.enabled=true":             "into itself",
		three + "A->B.enabled=true\ntopics=(":   `A->B: "(" is no regular expression`,
		three + "A->B.enabled=true\nreplication.policy.class=com.example.Mine": "com.example.Mine",
	} {
		if _, err := Parse(properties(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
}

func TestNamesAsMirrorMakerMakesThem(t *testing.T) {
	p, _ := newPolicy(defaultPolicy, "A", ".", true)
	i, _ := newPolicy(identityPolicy, "A", ".", true)
	custom, _ := newPolicy(defaultPolicy, "A", "_", false)
	for got, want := range map[string]string{
		p.remote("B", "A.t"): "B.A.t", i.remote("B", "t"): "t", i.remote("A", "heartbeats"): "A.heartbeats", p.offsetSyncs("B"): "mm2-offset-syncs.B.internal",
		custom.checkpoints("A"): "A.checkpoints.internal", custom.remote("A", "t"): "A_t",
	} {
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	for topic, want := range map[string]bool{"B.t": true, "C.B.t": true, "t": false, "C.t": false} {
		if p.wouldCycle(topic, "B") != want {
			t.Errorf("%s has been in B: %v", topic, !want)
		}
	}
	if i.wouldCycle("t", "B") || !i.wouldCycle("t", "A") {
		t.Error("identity")
	}
}

func TestACLsOfCopies(t *testing.T) {
	l, err := Parse(properties(three + "A->B.enabled=true"))
	if err != nil {
		t.Fatal(err)
	}
	flows, _ := l.Flows()
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	var got []access.Rule
	for _, topic := range []string{"t", "B.t"} {
		for _, rule := range []access.Rule{{Operation: kmsg.ACLOperationWrite, Permission: allow},
			{Operation: kmsg.ACLOperationAll, Permission: allow}, {Operation: kmsg.ACLOperationWrite, Permission: deny}} {
			rule.Name, rule.Principal = topic, `User:CN=a "b", O=c`
			if back, err := aclOf(topic, aclKey(rule)); err != nil || back.Principal != rule.Principal || back.Operation != rule.Operation {
				t.Errorf("%v comes back from its key as %v: %v", rule, back, err)
			}
			if copied, is := flows[0].copiedACL(rule); is {
				got = append(got, copied)
			}
		}
	}
	if len(got) != 2 || got[0].Name != "A.t" || got[0].Operation != kmsg.ACLOperationRead || got[1].Permission != deny || got[1].Operation != kmsg.ACLOperationWrite {
		t.Errorf("%+v", got)
	}
}

func TestAPlanNamesCopiesOfCopies(t *testing.T) {
	for exclude, want := range map[string]bool{"none": true, "[ABC][.].*": false} {
		l, err := Parse(properties(three + "A->B.enabled=true\nB->C.enabled=true\nA->C.enabled=true\ntopics.exclude=" + exclude))
		if err != nil {
			t.Fatal(err)
		}
		if p, _ := l.Plan(); strings.Contains(p.String(), "C gets both A.TOPIC and B.A.TOPIC") != want {
			t.Errorf("without %s: %s", exclude, p)
		}
	}
}

// The files of the documentation can be used as they are.
func TestLayoutsOfTheDocs(t *testing.T) {
	files, err := filepath.Glob("../docs/examples/mirror/*.properties")
	if err != nil || len(files) < 5 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		props, err := worker.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		l, err := Parse(props)
		if err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		if p, err := l.Plan(); err != nil || len(p.Faults) > 0 || len(p.Proof) != 1 || len(p.Unread) > 0 {
			t.Errorf("%s: %v %v", file, err, p)
		}
		if text, _ := os.ReadFile(file); strings.Contains(strings.ReplaceAll(string(text), `\\`, ""), `\.`) {
			t.Errorf(`%s has \., which a properties file reads as a plain dot`, file)
		}
	}
}

func TestAPatternOutOfTimeChoosesNothing(t *testing.T) {
	t.Parallel()
	f, err := newFilter([]string{".*"}, []string{`(?!x)(.*a){25}`})
	if err != nil {
		t.Fatal(err)
	}
	if chosen, err := f.decide(strings.Repeat("a", 60) + "b"); chosen || err == nil {
		t.Errorf("chosen: %v, %v", chosen, err)
	}
}
