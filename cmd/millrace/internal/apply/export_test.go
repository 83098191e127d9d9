package apply_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/configs"
)

const platform = `
KafkaTopic @orders {partitions: 3, config: {retention.ms: 5000000, cleanup.policy: [compact, delete]}}
Group @workers {config: {share.delivery.count.limit: 3}}
KafkaUser @billing {authentication: {type: scram-sha-512, password: "${file:DIR/passwords:new}"}, quotas: {producerByteRate: 5},
	authorization: {type: simple, acls: [{resource: {type: topic, name: a, patternType: prefix}, operations: [Read, DescribeConfigs]},
	{type: deny, host: 192.0.2.1, resource: {type: transactionalId, name: t}, operations: [Write]},
	{resource: {type: cluster}, operations: [Describe]}]}}
KafkaUser @device {authentication: {type: tls-external}, quotas: {requestPercentage: 7}}
Schema @item {compatibility: NONE, schema: '{"type": "record", "name": "Item", "fields": [{"name": "n", "type": "int"}]}'}
Schema @order {schema: '{"type": "array", "items": "Item"}', references: [{name: Item, subject: @item}]}
Schema @note {type: protobuf, schema: 'syntax = "proto3"; message Note { string text = 1; }'}
KafkaConnector @lines {class: FileStreamSource, state: paused, config: {file: DIR/none, topic: "007", api.password: hunter2-hunter2}}`

func TestApplyingAnExportChangesNothing(t *testing.T) {
	s := newStage(t)
	if said := s.apply(new(apply.Applier), s.resources("x-", platform)); !strings.HasSuffix(said, "\n8 created") {
		t.Fatal(said)
	}
	policy := configs.To("topic.policy.x-team", new("replicas=1|3 ; prefix=x-team;partitions=..12; total.retention.bytes=..1000000"))
	if err := (configs.Editor{To: s.Kafka, Kind: configs.Broker}).Alter(t.Context(), "", policy); err != nil {
		t.Fatal(err)
	}
	must(s.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:x-odd").DelegationTokens("t").
		Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)))
	was := s.state("x-")

	text, warnings, err := apply.Export(t.Context(), s.Targets, apply.ExportedKinds())
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], `KafkaUser "x-odd" is not exported`) {
		t.Fatalf("got %q, %v", warnings, err)
	}
	if bytes.Contains(text, []byte("hunter2")) || !bytes.Contains(text, []byte(s.dir+"/none")) {
		t.Errorf("only the secret must be hidden:\n%s", text)
	}
	set, _, err := manifest.Source{Paths: []string{manifest.Stdin}, Input: bytes.NewReader(text)}.Read()
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	s.is(s.apply(new(apply.Applier), set), "11 unchanged") // with the defaults, the policy, and the topic of the registry
	s.is(s.state("x-"), was)

	other := newStage(t)
	said := other.apply(new(apply.Applier), set)
	for _, want := range []string{"a new user needs a password", "api.password has [hidden] in place of its value", "2 failed"} {
		if !strings.Contains(said, want) {
			t.Errorf("in another cluster, %q is not in\n%s", want, said)
		}
	}
	for line := range strings.Lines(was) {
		lacks := strings.HasPrefix(line, "connector") || strings.Contains(line, "@billing") || strings.Contains(line, "@odd")
		if !lacks && !strings.Contains(other.state("x-")+"\n", line) {
			t.Errorf("another cluster lacks %s", line)
		}
	}

	existing, _, err := apply.Inventory(t.Context(), s.Targets, apply.ExportedKinds())
	var undeclared []string
	for _, r := range apply.Undeclared(existing, s.resources("x-", platform)) {
		undeclared = append(undeclared, r.Kind+" "+r.Name)
	}
	if got := strings.Join(undeclared, ", "); err != nil || got != "ClusterDefaults default, TopicPolicy x-team, KafkaTopic _schemas, KafkaUser x-odd" {
		t.Errorf("undeclared are %s, %v", got, err)
	}
}

func groupSettings(s *stage) {
	run := func(lines string) string { return s.apply(new(apply.Applier), s.resources("g-", lines)) }
	s.is(run("Group @w {config: {share.delivery.count.limit: 3, share.auto.offset.reset: earliest}}"),
		"Group g-w created: share.auto.offset.reset latest → earliest, share.delivery.count.limit 5 → 3\n1 created")
	s.is(run("Group @w {}"), "1 unchanged")
	s.is(run("Group @w {config: {share.delivery.count.limit: 4}}"),
		"Group g-w share.auto.offset.reset earliest → default, share.delivery.count.limit 3 → 4\n1 changed")
	s.is(run("Group @w {state: absent}"), "Group g-w deleted: share.delivery.count.limit 4 → default\n1 deleted")
	s.is(run("Group @w {state: absent}"), "1 unchanged")
}

func connectorValues(s *stage) {
	run := func(config string) string {
		said := s.apply(new(apply.Applier), s.resources("v-", "KafkaConnector @c {class: FileStreamSource, config: {file: DIR/none, "+config+"}}"))
		first, _, _ := strings.Cut(said, "\n") // the worker's notes about unknown settings follow
		return first
	}
	run(`topic: a, api.password: first-secret, signal.list: '[{"id":1}]'`)
	s.is(run("topic: a, api.password: '[hidden]'"), "1 unchanged")
	s.is(run("topic: b, api.password: second-secret"), "KafkaConnector v-c api.password changed, topic a → b")
	s.is(run("topic: c, api.password: '[hidden]'"), "KafkaConnector v-c topic b → c")
	stored, _, err := s.Worker.Call(s.Context(), http.MethodGet, "/connectors/v-c/config", nil)
	if err != nil || !bytes.Contains(stored, []byte("second-secret")) || !bytes.Contains(stored, []byte("signal.list")) {
		s.Errorf("the connector has %s, %v", stored, err)
	}
}

func waiting(s *stage) {
	said := s.apply(&apply.Applier{Wait: time.Minute}, s.resources("w-", `
KafkaConnector @runs {class: FileStreamSource, config: {file: DIR/none, topic: lines}}
KafkaConnector @rests {class: FileStreamSource, state: stopped, config: {file: DIR/none, topic: lines}}
KafkaConnector @fails {class: FileStreamSink, config: {file: DIR/none/out, topics: lines}}`))
	if !strings.HasSuffix(said, "w-fails: the connector or a task has failed; `millrace connect explain` says why\n2 created, 1 failed") {
		s.Error(said)
	}
}

func TestAnExportHidesSalts(t *testing.T) {
	s := newStage(t)
	s.apply(new(apply.Applier), s.resources("", `KafkaConnector c {class: FileStreamSource, state: stopped, config: {file: DIR/none, topic: t,
	column.mask.hash.SHA-256.with.salt.pepper1: a.b.c, column.mask.hash.SHA-256.with.salt.pepper2: a.b.d, column.mask.hash.MD5.with.salt.pepper3: a.b.e}}`))
	text, warnings, err := apply.Export(t.Context(), s.Targets, []string{manifest.KindConnector})
	if err != nil || len(warnings) > 0 || bytes.Contains(text, []byte("pepper")) {
		t.Fatalf("got %q, %v for\n%s", warnings, err, text)
	}
	for _, c := range []struct {
		to                  *stage
		from, changed, want string
	}{
		{s, "", "", "1 unchanged"},
		{s, "a.b.e", "a.b.f", "MD5.with.salt.[hidden] a.b.e → a.b.f"},
		{s, "a.b.d", "a.b.f", "in place of its salt"},
		{newStage(t), "", "", "in place of its salt"},
	} {
		set, _, err := manifest.Source{Paths: []string{manifest.Stdin}, Input: strings.NewReader(strings.Replace(string(text), c.from, c.changed, 1))}.Read()
		if err != nil {
			t.Fatal(err)
		}
		if said := c.to.apply(&apply.Applier{DryRun: true}, set); !strings.Contains(said, c.want) {
			t.Errorf("%q is not in\n%s", c.want, said)
		}
	}
}
