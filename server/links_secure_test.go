package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/internal/kafka"
)

// setLinkKeys sets KEY=VALUE on a resource.
func setLinkKeys(t *testing.T, client *kgo.Client, kind kafka.ResourceType, name string, settings ...string) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceType(kind), ResourceName: name}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	response, err := request.RequestWith(t.Context(), client.Broker(1))
	if err != nil {
		return err
	}
	answer := response.Resources[0]
	if err = kerr.ErrorForCode(answer.ErrorCode); err != nil && answer.ErrorMessage != nil {
		return fmt.Errorf("%w: %s", err, *answer.ErrorMessage)
	}
	return err
}

func TestALinkLogsInToItsSource(t *testing.T) {
	a, allowed := newAuthority(t), t.TempDir()
	logins := []string{"sasl.enabled.mechanisms", "PLAIN", "listener.name.clients.plain.sasl.jaas.config", plainUsers,
		"super.users", "User:admin;User:ANONYMOUS", "connection.failed.authentication.delay.ms", "0"}
	source, _ := a.secured("SASL_SSL", logins...)
	here, ownKeys := a.secured("SASL_PLAINTEXT", append(logins, "link.allowed.paths", allowed,
		"config.providers", "file", "config.providers.file.class", "FileConfigProvider")...)
	secrets := filepath.Join(allowed, "far.properties")
	if err := os.WriteFile(secrets, []byte("password=secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := creates(t, clientOf(t, source), "orders"); err != nil {
		t.Fatal(err)
	}
	admin := clientOf(t, here)
	create := func(client *kgo.Client, password string, more ...string) error {
		return setLinkKeys(t, client, kafka.ResourceLink, "far", append(more, "bootstrap.servers="+source.Addr("CLIENTS").String(),
			"security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "ssl.truststore.type=PEM", "ssl.truststore.certificates="+certs.PEM(a.Cert, nil),
			`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="other" password="`+password+`";`,
			"link.topics=orders", "link.groups=app")...)
	}
	says := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
	allow := func(s *instance, rights *kadm.ACLBuilder) {
		t.Helper()
		if _, err := kadm.NewClient(clientOf(t, s)).CreateACLs(t.Context(), rights.Allow("User:other").ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
			t.Fatal(err)
		}
	}
	says(create(admin, "wrong"), "SASL_AUTHENTICATION_FAILED")
	says(create(admin, "${file:"+ownKeys+":key}"), "is not a file below the broker's link.allowed.paths")
	says(create(admin, "secret", "ssl.keystore.location="+ownKeys), "is not a file below the broker's link.allowed.paths")
	password := "${file:" + secrets + ":password}"
	says(create(admin, password), "denies the link READ on the topics orders; DESCRIBE on the groups app")
	allow(source, kadm.NewACLs().Topics("orders").Groups("app").Operations(kadm.OpDescribe))
	says(create(admin, password), "denies the link READ on the topics orders; DESCRIBE_CONFIGS on the topics orders")
	allow(source, kadm.NewACLs().Topics("orders").Operations(kadm.OpRead, kadm.OpDescribeConfigs))

	user := clientAt(t, here, kgo.SASL(plain.Auth{User: "other", Pass: "secret"}.AsMechanism()))
	allow(here, kadm.NewACLs().Topics("orders").Operations(kadm.OpAll))
	if err := create(user, password); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("a link of a user without rights on the cluster: %v", err)
	}
	if err := create(admin, password); err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); ; <-tick.C {
		copied := false
		for p := range here.node.replicas.Partitions() {
			copied = copied || p.Link != nil && p.Link.High > 0
		}
		_, metrics := ask(t, here, "/metrics")
		if copied && strings.Contains(metrics, `millrace_link_up 1`) &&
			strings.Contains(metrics, `millrace_link_partitions{state="copying"} 1`) { // without a login, no link or topic is named
			break
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "nothing is copied: %+v", here.node.links.Reports()["far"])
		}
	}
	if err := setLinkKeys(t, user, kafka.ResourceTopic, "orders", "link.paused=true"); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("a pause by a user without rights on the cluster: %v", err)
	}
	says(setLinkKeys(t, admin, kafka.ResourceLink, "far", "bootstrap.servers="+source.Addr("PLAINTEXT").String()), "must give sasl.jaas.config again")

	describe := &kmsg.DescribeConfigsRequest{IncludeSynonyms: true,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceType(kafka.ResourceLink), ResourceName: "far"}}}
	described, err := describe.RequestWith(t.Context(), admin.Broker(1))
	if err != nil {
		t.Fatal(err)
	}
	if text := string(described.AppendTo(nil)); strings.Contains(text, "PlainLoginModule") || !strings.Contains(text, source.clusterID) {
		t.Errorf("the link is described as %q", text)
	}
	if denied, err := describe.RequestWith(t.Context(), user.Broker(1)); err != nil || denied.Resources[0].ErrorCode != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("a user without rights on the cluster gets %+v, %v", denied, err)
	}
}
