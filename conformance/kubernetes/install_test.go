package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const declared = `configMapGenerator:
  - name: millrace-apply-resources
    behavior: merge
    literals:
      - |
        shop.yaml=--- {apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {partitions: 1}}
        --- {apiVersion: kafka.strimzi.io/v1, kind: KafkaUser, metadata: {name: shop}, spec: {
          authentication: {type: scram-sha-512, password: "${dir:/etc/millrace-passwords:shop}"},
          authorization: {type: simple, acls: [{resource: {type: topic, name: orders}, operations: [Write]}]}}}
        --- {apiVersion: millrace.io/v1, kind: Schema, metadata: {name: orders-value}, spec: {schema: '"string"'}}
        --- {apiVersion: kafka.strimzi.io/v1, kind: KafkaConnector, metadata: {name: lines}, spec: {
          class: FileStreamSource, config: {file: /etc/hosts, topic: orders}}}
`

// createSecrets runs the script of the manual, and again as for a renewal, without the address.
func (c *Cluster) createSecrets() {
	script, dir := filepath.Join(Manifests(c.t), "secrets.sh"), c.t.TempDir()
	if err := exec.Command(script, dir, c.Namespace, gateway).Run(); err != nil {
		c.t.Fatal(err)
	}
	out, err := exec.Command(script, dir, c.Namespace).Output()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, text := range strings.Split(string(out), "---\n")[1:] {
		var secret core.Secret
		if err := yaml.UnmarshalStrict([]byte(text), &secret); err != nil {
			c.t.Fatal(err)
		}
		c.Secrets[secret.Name] = secret.Data
	}
	c.Trusted = x509.NewCertPool()
	c.Trusted.AppendCertsFromPEM(c.Secrets["millrace-tls"]["ca.crt"])
}

// withTLS returns the option of a client without a certificate.
func (c *Cluster) withTLS(dial func(ctx context.Context, network, address string) (net.Conn, error)) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(address)
		return tls.Client(conn, &tls.Config{RootCAs: c.Trusted, ServerName: host}), nil
	})
}

// TestSecureInstall starts a secure cluster with its services and resources, and takes no step of its own in between.
func TestSecureInstall(t *testing.T) {
	if !inNamespaces(t) {
		return
	}
	dir := Compose(t, []string{"secure", "secure-http", "secure-http-apply"}, []string{"scram-outside"}, declared)
	c := NewCluster(t, os.Getenv(image), Build(t, dir))
	c.createSecrets()
	c.Secrets["millrace-passwords"] = map[string][]byte{"shop": []byte("tea\n")}
	nodes := c.Create("millrace")
	pods := c.beginGuests("millrace-apply", "millrace-registry", "millrace-connect")
	AwaitReady(t, 3*time.Minute, pods...)

	for _, run := range []struct {
		in            *Pod
		command, want string
	}{{nodes[0], "topic list", "orders"}, {pods[0], "connect list", "lines"}, {pods[0], "schema list", "orders-value"}} {
		if out, err := run.in.Command(strings.Fields(run.command)...).CombinedOutput(); err != nil || !strings.Contains(string(out), run.want) {
			t.Errorf("%s in %s: %v\n%s", run.command, run.in.Name, err, out)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), wholeTest)
	defer cancel()
	for address, dialer := range map[string]kgo.Opt{
		"millrace." + c.Namespace + ".svc:9097": c.withTLS(c.Dial), gateway + ":30009": c.withTLS(c.DialFromOutside),
	} {
		shop := func(password string) *kgo.Client {
			return c.client(kgo.SeedBrokers(address), dialer, kgo.RequestTimeoutOverhead(time.Minute),
				kgo.SASL(scram.Auth{User: "shop", Pass: password}.AsSha512Mechanism()))
		}
		if err := shop("tea").ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Errorf("at %s: %v", address, err)
		}
		if err := shop("coffee").Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("at %s, with a wrong password: %v", address, err)
		}
	}
}
