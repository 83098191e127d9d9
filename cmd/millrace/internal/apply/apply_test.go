package apply_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/service"
)

// The way from before to after has every kind of step but a reassignment and a restart.
const (
	before = `
KafkaTopic @orders {partitions: 1, config: {retention.ms: 1000, segment.ms: 60000}}
KafkaTopic @old {}
KafkaUser @billing {authentication: {type: scram-sha-512, password: '${file:DIR/passwords:old}'}, quotas: {producerByteRate: 5},
	authorization: {type: simple, acls: [{resource: {type: topic, name: a}, operations: [Read, Write]}]}}
KafkaUser @gone {authentication: {type: scram-sha-512, password: '${file:DIR/passwords:old}'}, quotas: {requestPercentage: 5},
	authorization: {type: simple, acls: [{resource: {type: cluster}, operations: [Describe]}]}}
Schema @item {schema: '{"type": "record", "name": "Item", "fields": []}'}
Schema @old {schema: '"int"'}
KafkaConnector @lines {class: FileStreamSource, config: {file: DIR/none, topic: lines}}
KafkaConnector @old {class: FileStreamSource, state: stopped, config: {file: DIR/none, topic: lines}}`
	after = `
KafkaTopic @old {state: absent}
KafkaTopic @orders {partitions: 2, config: {retention.ms: 2000, min.cleanable.dirty.ratio: 0.50, cleanup.policy: 'compact, delete'}}
KafkaTopic @new {partitions: 1, replicas: 1}
KafkaUser @billing {authentication: {type: scram-sha-512, password: '${file:DIR/passwords:new}'}, quotas: {consumerByteRate: 7},
	authorization: {type: simple, acls: [{resource: {type: topic, name: a}, operations: [Read, Describe]}]}}
KafkaUser @gone {state: absent}
Schema @order {schema: '{"type": "array", "items": "Item"}', references: [{name: Item, subject: @item}]}
Schema @item {compatibility: NONE, schema: '{"type": "record", "name": "Item", "fields": [{"name": "n", "type": "int"}]}'}
Schema @old {state: absent}
KafkaConnector @lines {class: FileStreamSource, state: paused, config: {file: DIR/none, topic: lines, batch.size: 5}}
KafkaConnector @new {class: FileStreamSource, state: stopped, config: {file: DIR/none, topic: lines}}
KafkaConnector @old {state: absent}`
	end = `
connector @lines idle: true [batch.size connector.class file name topic]
connector @new idle: true [connector.class file name topic]
quota @billing consumer_byte_rate=7
rule allow User:@billing describe topic:a
rule allow User:@billing read topic:a
schema @item 1 NONE []
schema @item 2 NONE []
schema @order 1 BACKWARD [{2}]
topic @new has 1
topic @orders cleanup.policy=compact,delete
topic @orders has 2
topic @orders min.cleanable.dirty.ratio=0.5
topic @orders retention.ms=2000
user @billing SCRAM-SHA-512, second password: true`
)

func TestApply(t *testing.T) {
	s := newStage(t)
	for name, test := range map[string]func(*stage){
		"the second run changes nothing": secondRun, "what is not listed": notListed, "passwords": passwords, "failures": failures,
		"interrupted": interrupted, "fields without effect": withoutEffect, "group settings": groupSettings,
		"values of connectors": connectorValues, "waiting": waiting,
	} {
		t.Run(name, func(t *testing.T) {
			own := *s
			own.T = t
			test(&own)
		})
	}
}

func secondRun(s *stage) {
	s.apply(new(apply.Applier), s.resources("a-", before))
	s.is(s.apply(new(apply.Applier), s.resources("a-", before)), "8 unchanged")
	was, next := s.state("a-"), s.resources("a-", after)
	dry := s.apply(&apply.Applier{DryRun: true}, next)
	s.is(s.state("a-"), was)
	said := s.apply(new(apply.Applier), next)
	s.is(said, `
KafkaTopic a-orders cleanup.policy delete → compact, delete
min.cleanable.dirty.ratio 0.50
retention.ms 1000 → 2000
segment.ms 60000 → default
partitions 1 → 2
KafkaTopic a-new created: partitions 1, replicas 1
KafkaUser a-billing consumer_byte_rate 7
removed producer_byte_rate 5
rule allow User:a-billing describe topic:a
removed rule allow User:a-billing write topic:a
new password
Schema a-item compatibility NONE, new version
Schema a-order created: new version
KafkaConnector a-lines state running → paused, batch.size 5
KafkaConnector a-new created: class FileStreamSource, state stopped
KafkaConnector a-old deleted
Schema a-old deleted
KafkaUser a-gone deleted
password removed
removed request_percentage 5
removed rule allow User:a-gone describe cluster
KafkaTopic a-old deleted
3 created, 4 changed, 4 deleted`)
	s.is(strings.ReplaceAll(dry, "note: the schema is not checked, because it depends on another change\n", ""), said)
	s.is(s.state("a-"), end)

	// A gate sees that the second run only reads.
	g := s.gated(0, false)
	s.is(g.apply(new(apply.Applier), next), "11 unchanged")
	if g.writes.Load() != 0 {
		s.Errorf("the second run sent %d requests that write", g.writes.Load())
	}
	s.is(s.apply(new(apply.Applier), s.resources("a-", `
KafkaConnector @new {class: FileStreamSource, config: {file: DIR/none, topic: lines}}
Schema @item {schema: '{"type": "record", "name": "Item", "fields": []}'}`)), `
Schema a-item note: the schema is version 1, and the latest version is 2
KafkaConnector a-new state stopped → running
1 changed, 1 unchanged`)
}

func notListed(s *stage) {
	run := func(lines string) string { return s.apply(new(apply.Applier), s.resources("b-", lines)) }
	run(`
KafkaTopic @t {config: {retention.ms: -1, segment.ms: 60000, leader.replication.throttled.replicas: '*'}}
KafkaUser @u {authentication: {type: scram-sha-512, password: '${file:DIR/passwords:new}'}, quotas: {producerByteRate: 5},
	authorization: {type: simple, acls: [{resource: {type: group, name: g}, operations: [Read]}]}}`)
	s.is(run("KafkaTopic @t {}\nKafkaUser @u {authentication: {type: scram-sha-512}}"), "2 unchanged")
	s.is(run("KafkaTopic @t {config: {}}"), `
KafkaTopic b-t segment.ms 60000 → default
note: retention.ms stays -1, because its default may delete records; list it, or write null for the default
1 changed`)
	s.is(run("KafkaTopic @t {config: {retention.ms: null}}"), "KafkaTopic b-t retention.ms -1 → default\n1 changed")
	said := run(`KafkaUser @u {authentication: {type: tls-external}, quotas: {producerByteRate: 6},
	authorization: {type: simple, acls: [{resource: {type: group, name: g}, operations: [Read]}]}}`)
	if !strings.Contains(said, "note: removing the password disconnects the clients") {
		s.Errorf("the move to TLS has no warning:\n%s", said)
	}
	s.is(s.state("b-"), `
quota CN=@u producer_byte_rate=6
rule allow User:CN=@u read group:g
topic @t has 1
topic @t leader.replication.throttled.replicas=*`)
	declined := &apply.Applier{Confirm: func(string) error { return errors.New("no") }}
	s.is(s.apply(declined, s.resources("b-", "KafkaTopic @t {state: absent}")), "stdin:1: KafkaTopic b-t: no\n1 failed")
	s.is(run("KafkaTopic @t {}"), "1 unchanged")
}

func withoutEffect(s *stage) {
	export := s.resources("x-", `
KafkaTopic @t {config: {message.format.version: 3.0-IV1, message.downconversion.enable: true, retention.ms: 5}}
KafkaUser @u {quotas: {producerByteRate: 5}, template: {secret: {metadata: {labels: {a: b}}}}}`)
	s.is(s.apply(new(apply.Applier), export), `
KafkaTopic x-t created: retention.ms 5
note: message.format.version is left out: Kafka 4.0 has removed it
note: message.downconversion.enable is left out: Kafka 4.0 has removed it
note: retention.ms is in milliseconds, so 5 keeps records for only 5ms
KafkaUser x-u created: producer_byte_rate 5
note: spec.template has no effect: apply writes no Secret
2 created`)
}

func passwords(s *stage) {
	user := func(key string) string {
		return "KafkaUser @u {authentication: {type: scram-sha-512, password: '${file:DIR/passwords:" + key + "}'}}"
	}
	if err := access.SetPassword(s.Context(), s.admin, "c-u", "first secret", kadm.ScramSha256, kadm.ScramSha512); err != nil {
		s.Fatal(err)
	}
	s.eventually("c-", "user @u SCRAM-SHA-256, second password: false\nuser @u SCRAM-SHA-512, second password: false")
	s.is(s.apply(new(apply.Applier), s.resources("c-", user("new"))), "KafkaUser c-u new password\n1 changed")
	s.is(s.state("c-"), "user @u SCRAM-SHA-256, second password: true\nuser @u SCRAM-SHA-512, second password: true")

	s.Properties = client.Properties{"bootstrap.servers": s.Properties["bootstrap.servers"]} // as on a listener without logins
	var watching apply.Applier
	s.is(s.apply(&watching, s.resources("c-", user("old"))),
		"KafkaUser c-u note: the password cannot be compared on a listener without SCRAM-SHA-512, so apply sets it in any case\n1 unchanged")
	s.eventually("c-", "user @u SCRAM-SHA-256, second password: false\nuser @u SCRAM-SHA-512, second password: false")
	s.is(s.apply(&watching, s.resources("c-", user("old"))), "1 unchanged")
	s.is(s.apply(&watching, s.resources("c-", user("new"))), "KafkaUser c-u new password\n1 changed")
	s.eventually("c-", "user @u SCRAM-SHA-256, second password: true\nuser @u SCRAM-SHA-512, second password: true")
}

func failures(s *stage) {
	s.apply(new(apply.Applier), s.resources("d-", "KafkaTopic @t {partitions: 2}\nSchema @s {schema: '\"int\"'}"))
	was := s.state("d-")
	for _, dry := range []bool{true, false} {
		said := s.apply(&apply.Applier{DryRun: dry}, s.resources("d-", `
KafkaTopic @t {partitions: 1, config: {segment.ms: 60000}}
KafkaTopic @wrong {config: {retension.ms: 1}}
KafkaUser @u {authentication: {type: scram-sha-512}, quotas: {producerByteRate: 5}}
Schema @s {schema: '"boolean"'}
Schema @r {schema: '"A"', references: [{name: A, subject: none}]}
KafkaConnector @c {class: FileStreamSource}
KafkaTopic @none {state: absent}`))
		for _, want := range []string{
			"stdin:1: KafkaTopic d-t: spec.partitions is 1, but the topic has 2", "retension.ms", "a new user needs a password",
			"the schema cannot be the next version", "it refers to none, which the registry does not have", `"topic"`, "1 unchanged, 6 failed",
		} {
			if !strings.Contains(said, want) {
				s.Errorf("dry run %v: %s is not in\n%s", dry, want, said)
			}
		}
		s.is(s.state("d-"), was)
	}
}

// The worker here has a connector whose task fails again after each restart.
func TestAutoRestart(t *testing.T) {
	var restarts atomic.Int32
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/connectors/c/config":
			fmt.Fprint(w, `{"name": "c", "connector.class": "C"}`)
		case "/connectors/c/status":
			fmt.Fprint(w, `{"connector": {"state": "RUNNING"}, "tasks": [{"state": "FAILED"}]}`)
		case "/connectors/c/restart":
			restarts.Add(1)
		}
	}))
	defer worker.Close()
	s := &stage{T: t}
	s.Worker = must(service.Open(map[string]string{"connect.url": worker.URL}, "connect"))
	const failed = "KafkaConnector c note: the connector or a task has failed; `millrace connect explain` says why\n1 unchanged"
	var watching apply.Applier
	for _, spec := range []string{"", "autoRestart: {enabled: false}", "autoRestart: {maxRestarts: 0}"} {
		s.is(s.apply(&watching, s.resources("", "KafkaConnector c {class: C, "+spec+"}")), failed)
	}
	set := s.resources("", "KafkaConnector c {class: C, autoRestart: {}}")
	s.is(s.apply(&watching, set), "KafkaConnector c restarted after a failure\n1 changed")
	s.is(s.apply(&watching, set), failed) // for two minutes
	if restarts.Load() != 1 {
		t.Errorf("%d restarts", restarts.Load())
	}
}

func TestARefusalOfTheWorkerShowsNoSecret(t *testing.T) {
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			http.NotFound(w, r)
			return
		}
		http.Error(w, `{"message": "Invalid value honeycomb for configuration api.token"}`, http.StatusBadRequest)
	}))
	defer worker.Close()
	s := &stage{T: t}
	s.Worker = must(service.Open(map[string]string{"connect.url": worker.URL}, "connect"))
	got := fmt.Sprint(s.apply(&apply.Applier{}, s.resources("", "KafkaConnector c {class: C, config: {api.token: honeycomb}}")))
	if !strings.Contains(got, "Invalid value [hidden] for") {
		t.Error(got)
	}
}
