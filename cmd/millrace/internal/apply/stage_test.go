package apply_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
)

// stage is a cluster with logins and rules, a worker and a registry.
type stage struct {
	*testing.T
	apply.Targets
	admin       *kadm.Client
	options     []kgo.Opt
	registryURL string
	dir         string
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newStage(t *testing.T, options ...kafkatest.Option) *stage {
	const module = "org.apache.kafka.common.security."
	c := kafkatest.Start(t, append(options, kafkatest.Property("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kafkatest.Property("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512,SCRAM-SHA-256"),
		kafkatest.Property("listener.name.plaintext.plain.sasl.jaas.config", module+`plain.PlainLoginModule required user_admin="admin";`),
		kafkatest.Property("connection.failed.authentication.delay.ms", "0"), kafkatest.Property("offsets.topic.num.partitions", "1"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("super.users", "User:admin;User:ANONYMOUS"))...)
	s := &stage{T: t, dir: t.TempDir()}
	s.Properties = client.Properties{"bootstrap.servers": c.Addrs()[0], "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": module + `plain.PlainLoginModule required username="admin" password="admin";`, "retry.backoff.ms": "1"}
	s.options = slices.Clip(must(s.Properties.Options()))
	s.Kafka = must(kgo.NewClient(s.options...))
	t.Cleanup(s.Kafka.Close)
	s.admin = kadm.NewClient(s.Kafka)

	w := must(worker.New(worker.Config{Client: func(map[string]string) ([]kgo.Opt, error) { return s.options, nil }, Properties: map[string]string{
		"key.converter": "StringConverter", "value.converter": "StringConverter", "offset.storage.file.filename": filepath.Join(s.dir, "offsets")}}))
	r := must(registry.New(registry.Config{Kafka: s.options, URL: "http://127.0.0.1:0"}))
	for _, guest := range []interface {
		Start(context.Context) error
		io.Closer
	}{w, r} {
		if err := guest.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { guest.Close() })
	}
	serve := func(h http.Handler) string {
		server := httptest.NewServer(h)
		t.Cleanup(server.Close)
		return server.URL
	}
	s.Worker, s.registryURL = must(service.Open(map[string]string{"connect.url": serve(w.Handler())}, "connect")), serve(r.Handler())
	s.Registry = must(serde.Open(s.registryURL)).Client()
	if err := os.WriteFile(filepath.Join(s.dir, "passwords"), []byte("old=first secret\nnew=second secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

// resources reads lines of the form KIND NAME SPEC. It replaces DIR with the test's directory, and @ with the prefix.
func (s *stage) resources(prefix, lines string) *manifest.Set {
	s.Helper()
	var text strings.Builder
	lines = strings.NewReplacer("@", prefix, "DIR", s.dir, "\n\t", " ").Replace(lines)
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		words := strings.SplitN(strings.TrimSpace(line), " ", 3)
		version := manifest.VersionOf(words[0])
		fmt.Fprintf(&text, "--- {apiVersion: %s, kind: %s, metadata: {name: %s}, spec: %s}\n", version, words[0], words[1], words[2])
	}
	set, _, err := manifest.Source{Paths: []string{manifest.Stdin}, Input: strings.NewReader(text.String())}.Read()
	if err != nil {
		s.Fatal(err)
	}
	return set
}

// apply returns what a run says, with single spaces.
func (s *stage) apply(a *apply.Applier, set *manifest.Set) string {
	var said strings.Builder
	tally := a.Apply(s.Context(), set, s.Targets, func(r apply.Result) {
		for line := range strings.Lines(r.Text() + r.Failure()) {
			fmt.Fprintln(&said, strings.Join(strings.Fields(line), " "))
		}
	})
	return said.String() + tally.String()
}

func (s *stage) is(got, want string) {
	s.Helper()
	if want = strings.TrimSpace(want); strings.TrimSpace(got) != want {
		s.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// state describes all that has a name with the prefix, with @ in its place. It reads the targets without the code that plans.
func (s *stage) state(prefix string) string {
	ctx := s.Context()
	var lines []string
	add := func(format string, args ...any) {
		if line := fmt.Sprintf(format, args...); strings.Contains(line, prefix) {
			lines = append(lines, strings.NewReplacer(prefix, "@", s.dir, "DIR").Replace(line))
		}
	}
	for _, t := range must(kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.Kafka)).Topics {
		if strings.HasPrefix(*t.Topic, prefix) {
			add("topic %s has %d", *t.Topic, len(t.Partitions))
			for _, c := range must(s.admin.DescribeTopicConfigs(ctx, *t.Topic))[0].Configs {
				if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
					add("topic %s %s=%s", *t.Topic, c.Key, c.MaybeValue())
				}
			}
		}
	}
	for _, r := range must(access.Rules(ctx, s.Kafka, nil)) {
		add("rule %s", r)
	}
	for _, q := range must(s.admin.DescribeClientQuotas(ctx, false, nil)) {
		for _, v := range q.Values {
			add("quota %s %s=%v", *q.Entity[0].Name, v.Key, v.Value)
		}
	}
	for name, u := range must(s.admin.DescribeUserSCRAMs(ctx)) {
		for _, info := range u.CredInfos {
			if strings.HasPrefix(name, prefix) {
				add("user %s %s, second password: %v", name, info.Mechanism, s.logsIn(name, "second secret", info.Mechanism))
			}
		}
	}
	var connectors []string
	s.get(s.Worker.URLs[0]+"/connectors", &connectors)
	for _, name := range connectors {
		var config map[string]string
		var status struct{ Connector struct{ State string } }
		if strings.HasPrefix(name, prefix) {
			s.get(s.Worker.URLs[0]+"/connectors/"+name+"/config", &config)
			s.get(s.Worker.URLs[0]+"/connectors/"+name+"/status", &status)
			idle := status.Connector.State == "PAUSED" || status.Connector.State == "STOPPED"
			add("connector %s idle: %v %v", name, idle, slices.Sorted(maps.Keys(config)))
		}
	}
	var schemas []struct {
		Subject    string
		Version    int
		References []struct{ Version int }
	}
	s.get(s.registryURL+"/schemas?subjectPrefix="+prefix, &schemas)
	for _, one := range schemas {
		var config struct{ CompatibilityLevel string }
		s.get(s.registryURL+"/config/"+one.Subject+"?defaultToGlobal=true", &config)
		add("schema %s %d %s %v", one.Subject, one.Version, config.CompatibilityLevel, one.References)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (s *stage) get(url string, into any) {
	answer := must(http.Get(url))
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(into); err != nil {
		s.Fatal(url, err)
	}
}

func (s *stage) logsIn(user, password string, by kadm.ScramMechanism) bool {
	mechanism := scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	if by == kadm.ScramSha256 {
		mechanism = scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	}
	c := must(kgo.NewClient(kgo.SeedBrokers(s.Properties["bootstrap.servers"]), kgo.SASL(mechanism)))
	defer c.Close()
	return c.Ping(s.Context()) == nil
}
