package server

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestProbesNameOnlyTopicsThatTheirUserMayDescribe(t *testing.T) {
	disk := vfs.NewMem()
	run := func() (*instance, *bench) {
		s := started(t, on(t, disk, "log.dirs", "/a", "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
			"sasl.enabled.mechanisms", "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config",
			`org.apache.kafka.common.security.plain.PlainLoginModule required user_root="right" user_ada="right";`,
			"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS;User:root"))
		return s, (&bench{node: s, disk: disk, client: clientOf(t, s)}).on(t)
	}
	s, b := run()
	if err := b.tryTopic("falcon", 1); err != nil {
		t.Fatal(err)
	}
	if err := b.try("falcon", kgo.StringRecord("v")); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := disk.RemoveAll("/a/falcon-0"); err != nil {
		t.Fatal(err)
	}
	if s, b = run(); b.try("falcon", kgo.StringRecord("v")) == nil {
		t.Fatal("a partition without its log took a record")
	}
	const counted = "ready\npartitions that are offline: 1;"
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for login, want := range map[string]string{
		"": counted, "ada:right@": counted, "root:wrong@": counted, "root:right@": "ready\nthe partition falcon-0 is offline",
	} {
		answer, err := client.Get("http://" + login + s.HTTPAddr().String() + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		got := string(text)
		if answer.StatusCode != 200 || !strings.HasPrefix(got, want) || want == counted && strings.Contains(got, "falcon") {
			t.Errorf("with the login %q: %d %q", login, answer.StatusCode, got)
		}
	}
	s.fail(errors.New("write /a/falcon-0: input/output error"))
	for _, path := range []string{"/healthz", "/readyz", "/insync"} {
		if status, text := ask(t, s, path); status != 503 || strings.Contains(text, "falcon") {
			t.Errorf("%s of a node that has failed: %d %q", path, status, text)
		}
	}
}

func TestMetricsNameOnlyTopicsThatTheirUserMayDescribe(t *testing.T) {
	disk := vfs.NewMem()
	s := started(t, on(t, disk, "log.dirs", "/a", "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"sasl.enabled.mechanisms", "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_prometheus="right" user_ada="right";`,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS"))
	b := (&bench{node: s, disk: disk, client: clientOf(t, s)}).on(t)
	for _, topic := range []string{"falcon", "heron"} {
		if err := errors.Join(b.tryTopic(topic, 1), b.try(topic, kgo.StringRecord("v"))); err != nil {
			t.Fatal(err)
		}
	}
	scrape := func(user string) string {
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		answer, err := client.Get("http://" + user + ":right@" + s.HTTPAddr().String() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body)
		return string(text)
	}
	for _, c := range []struct {
		user  string
		right *kadm.ACLBuilder
		all   bool
	}{{"ada", kadm.NewACLs().Topics("heron"), false}, {"prometheus", kadm.NewACLs().Clusters(), true}} {
		right := c.right.ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe).Allow("User:" + c.user)
		if _, err := kadm.NewClient(b.client).CreateACLs(t.Context(), right); err != nil {
			t.Fatal(err)
		}
		testrun.Await(t, time.Minute, "the topics of "+c.user, func() bool {
			text := scrape(c.user)
			return strings.Contains(text, `topic="heron"`) && (!c.all || strings.Contains(text, `topic="falcon"`))
		})
		if !c.all && strings.Contains(scrape(c.user), "falcon") {
			t.Errorf("%s sees the topic falcon", c.user)
		}
	}
}
