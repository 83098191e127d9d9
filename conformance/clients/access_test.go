package clients

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// way is how a client comes in: by a listener and a mechanism, with credentials that are good or not.
type way struct {
	protocol, mechanism string
	addr                string
	good                bool
}

func (w way) String() string {
	text := w.protocol
	if w.mechanism != "" {
		text += " by " + w.mechanism
	}
	if !w.good {
		text += ", with wrong credentials"
	}
	return text
}

func (w way) encrypted() bool { return strings.HasSuffix(w.protocol, "SSL") }

func (w way) password() string {
	if w.good {
		return "secret"
	}
	return "wrong"
}

// stores are the key stores and trust stores of a certificate authority and of its clients.
type stores struct{ authority, owner string }

func newStores(t *testing.T) stores {
	t.Helper()
	template := func(name string, isCA bool) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
			IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"localhost"}, IsCA: isCA, BasicConstraintsValid: true}
	}
	authority, signer := certs.SelfSigned(t, template("authority", true))
	owner, key := certs.Issue(t, template("owner", false), authority, signer)
	return stores{certs.WriteFile(t, authority, nil), certs.WriteFile(t, owner, key)}
}

// TestAccess has real clients come in by every security protocol and mechanism, with good credentials and with wrong ones.
func TestAccess(t *testing.T) {
	s := newStores(t)
	n := node.Format(t, nil)
	addrs := map[string]string{"SSL": process.FreeAddr(t), "SASL_PLAINTEXT": process.FreeAddr(t), "SASL_SSL": process.FreeAddr(t)}
	more := fmt.Sprintf(`
listeners=PLAINTEXT://%s,CONTROLLER://%s,SSL://%s,SASL_PLAINTEXT://%s,SASL_SSL://%s
advertised.listeners=auto
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
inter.broker.listener.name=PLAINTEXT
ssl.keystore.type=PEM
ssl.keystore.location=%s
ssl.truststore.type=PEM
ssl.truststore.location=%s
ssl.client.auth=required
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_orders="secret";
`, n.Addr, n.ControllerAddr, addrs["SSL"], addrs["SASL_PLAINTEXT"], addrs["SASL_SSL"], s.owner, s.authority)
	file, err := os.ReadFile(n.Properties)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(n.Properties, append(file, more...), 0o600); err != nil {
		t.Fatal(err)
	}
	n.Restart(t)
	if out, errOut, err := node.Run(t, "secret\n", "user", "add", "orders", "--password-stdin", "--bootstrap-server", n.Addr); err != nil {
		t.Fatal(err, out, errOut)
	}
	var ways []way
	for _, good := range []bool{true, false} {
		ways = append(ways, way{"SSL", "", addrs["SSL"], good})
		for _, protocol := range []string{"SASL_PLAINTEXT", "SASL_SSL"} {
			for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
				ways = append(ways, way{protocol, mechanism, addrs[protocol], good})
			}
		}
	}
	clients := map[string]func(*testing.T, stores, []way) []string{"franz-go": franzLogins, "kcat": kcatLogins, "java": javaLogins, "kafka-python": pythonLogins}
	for name, come := range clients {
		t.Run(name, func(t *testing.T) {
			got := come(t, s, ways)
			if len(got) != len(ways) {
				t.Fatalf("%d answers for %d ways: %q", len(got), len(ways), got)
			}
			for i, w := range ways {
				if in := got[i] == "in"; in != w.good {
					t.Errorf("%s: %s", w, got[i])
				}
			}
		})
	}
}

func franzLogins(t *testing.T, s stores, ways []way) (got []string) {
	authority, err := os.ReadFile(s.authority)
	if err != nil {
		t.Fatal(err)
	}
	own, err := tls.LoadX509KeyPair(s.owner, s.owner)
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range ways {
		options := []kgo.Opt{kgo.SeedBrokers(w.addr), kgo.RequestRetries(0)}
		if w.encrypted() {
			c := &tls.Config{RootCAs: x509.NewCertPool()}
			c.RootCAs.AppendCertsFromPEM(authority)
			if w.protocol == "SSL" && w.good {
				c.Certificates = []tls.Certificate{own}
			}
			options = append(options, kgo.DialTLSConfig(c))
		}
		if w.mechanism != "" {
			options = append(options, kgo.SASL(map[string]sasl.Mechanism{"PLAIN": plain.Auth{User: "orders", Pass: w.password()}.AsMechanism(),
				"SCRAM-SHA-256": scram.Auth{User: "orders", Pass: w.password()}.AsSha256Mechanism(), "SCRAM-SHA-512": scram.Auth{User: "orders", Pass: w.password()}.AsSha512Mechanism()}[w.mechanism]))
		}
		client, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		said := "in"
		if err := client.Ping(t.Context()); err != nil {
			said = err.Error()
		}
		client.Close()
		got = append(got, said)
	}
	return got
}

func kcatLogins(t *testing.T, s stores, ways []way) []string {
	got := make([]string, len(ways))
	var all sync.WaitGroup
	for i, w := range ways {
		all.Go(func() {
			seconds := "5" // kcat retries wrong credentials until its time is over
			if w.good {
				seconds = "50"
			}
			args := []string{"-L", "-m", seconds, "-b", w.addr, "-X", "security.protocol=" + w.protocol}
			if w.encrypted() {
				args = append(args, "-X", "ssl.ca.location="+s.authority)
			}
			if w.protocol == "SSL" && w.good {
				args = append(args, "-X", "ssl.certificate.location="+s.owner, "-X", "ssl.key.location="+s.owner)
			}
			if w.mechanism != "" {
				args = append(args, "-X", "sasl.mechanisms="+w.mechanism, "-X", "sasl.username=orders", "-X", "sasl.password="+w.password())
			}
			got[i] = "in"
			if _, errOut, err := process.Run(time.Minute, "kcat", args...); err != nil {
				got[i] = "out: " + errOut
			}
		})
	}
	all.Wait()
	return got
}

func javaLogins(t *testing.T, s stores, ways []way) []string {
	dir := t.TempDir()
	var files []string
	for i, w := range ways {
		text := fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=%s\n", w.addr, w.protocol)
		if w.encrypted() {
			text += "ssl.truststore.type=PEM\nssl.truststore.location=" + s.authority + "\n"
		}
		if w.protocol == "SSL" && w.good {
			text += "ssl.keystore.type=PEM\nssl.keystore.location=" + s.owner + "\n"
		}
		if w.mechanism != "" {
			module := "scram.ScramLoginModule"
			if w.mechanism == "PLAIN" {
				module = "plain.PlainLoginModule"
			}
			text += fmt.Sprintf("sasl.mechanism=%s\nsasl.jaas.config=org.apache.kafka.common.security.%s required username=\"orders\" password=\"%s\";\n", w.mechanism, module, w.password())
		}
		files = append(files, filepath.Join(dir, fmt.Sprint(i)))
		if err := os.WriteFile(files[i], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	drivers, err := unpacked()
	if err != nil {
		t.Fatal(err)
	}
	out, errOut, err := process.Run(5*time.Minute, "java", append([]string{"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
		"-cp", oracle.ClassPath(t, "broker"), filepath.Join(drivers, "logins", "Logins.java")}, files...)...)
	if err != nil {
		t.Fatal(err, errOut)
	}
	return strings.Fields(out)
}

func pythonLogins(t *testing.T, s stores, ways []way) []string {
	var options []map[string]any
	for _, w := range ways {
		o := map[string]any{"bootstrap_servers": w.addr, "security_protocol": w.protocol}
		if w.encrypted() {
			o["ssl_cafile"] = s.authority
		}
		if w.protocol == "SSL" && w.good {
			o["ssl_certfile"], o["ssl_keyfile"] = s.owner, s.owner
		}
		if w.mechanism != "" {
			o["sasl_mechanism"], o["sasl_plain_username"], o["sasl_plain_password"] = w.mechanism, "orders", w.password()
		}
		options = append(options, o)
	}
	text, err := json.Marshal(options)
	if err != nil {
		t.Fatal(err)
	}
	out, err := pythonDriver("kafkapython").run(5*time.Minute, string(text))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(out)
}
