package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// versionsOver asks for the versions of the APIs, and reads the answer.
func versionsOver(c net.Conn) error {
	c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 255, 255}); err != nil { // ApiVersions 0 with the correlation id 7
		return err
	}
	var head [8]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return err
	}
	if head[7] != 7 {
		return fmt.Errorf("the answer begins with %v", head)
	}
	return nil
}

// authority starts nodes with certificates that it has signed.
type authority struct {
	*certs.Authority
	t *testing.T
}

func newAuthority(t *testing.T) *authority { return &authority{certs.NewAuthority(t), t} }

// secured starts a node with a listener PLAINTEXT and one more, whose certificate the authority signed.
func (a *authority) secured(protocol string, keysAndValues ...string) (s *instance, keys string) {
	a.t.Helper()
	dir := a.t.TempDir()
	keys = filepath.Join(dir, "keys.pem")
	trust := filepath.Join(dir, "trust.pem")
	for path, text := range map[string]string{keys: certs.PEM(a.Sign("node")), trust: certs.PEM(a.Cert, nil)} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			a.t.Fatal(err)
		}
	}
	return started(a.t, on(a.t, vfs.NewMem(), append([]string{"listeners", "PLAINTEXT://127.0.0.1:0,CLIENTS://127.0.0.1:0", "inter.broker.listener.name", "PLAINTEXT",
		"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLIENTS:" + protocol, "ssl.keystore.type", "PEM", "ssl.keystore.location", keys,
		"ssl.truststore.type", "PEM", "ssl.truststore.location", trust, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}, keysAndValues...)...)), keys
}

// clientAt is a client of the listener CLIENTS that does not try for long.
func clientAt(t *testing.T, s *instance, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(s.Addr("CLIENTS").String()), kgo.RequestRetries(0), kgo.RecordRetries(0)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// creates has a client make a topic, write to it and read it.
func creates(t *testing.T, client *kgo.Client, topic string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	made, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, topic)
	if err == nil {
		err = made.Err
	}
	if err != nil {
		return err
	}
	value := strings.Repeat("much ", 200<<10/5) // more than one record of TLS, and large enough for a file to be sent
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
		return err
	}
	client.AddConsumeTopics(topic)
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, r := range fetches.Records() {
			if string(r.Value) != value {
				return errors.New("other bytes came back")
			}
			return nil
		}
	}
}

func TestTLS(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a := newAuthority(t)
	s, keys := a.secured("SSL", "ssl.client.auth", "requested", "listener.name.clients.ssl.principal.mapping.rules", "RULE:^CN=(.*?),O=Example$/$1/", "super.users", "User:admin")
	early := kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		c := a.Client("admin")
		c.MinVersion, c.MaxVersion = version, version
		if err := creates(t, clientAt(t, s, kgo.DialTLSConfig(c), early), tls.VersionName(version)[4:]); err != nil {
			t.Errorf("%s: %v", tls.VersionName(version), err)
		}
	}
	for _, name := range []string{"", "other"} {
		if err := creates(t, clientAt(t, s, kgo.DialTLSConfig(a.Client(name))), "none"); !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("as %q: %v", name, err)
		}
	}
	stranger := newAuthority(t).Client("admin")
	stranger.RootCAs = a.Client("").RootCAs
	stranger.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &stranger.Certificates[0], nil } // whoever is asked for
	old := a.Client("admin")
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for what, option := range map[string]kgo.Opt{"a certificate of another authority": kgo.DialTLSConfig(stranger), "TLS 1.1": kgo.DialTLSConfig(old), "no TLS": kgo.ClientID("plain")} {
		if err := clientAt(t, s, option).Ping(t.Context()); err == nil {
			t.Errorf("%s is let in", what)
		}
	}
	if _, figures := ask(t, s, "/metrics"); !strings.Contains(figures, `kafka_server_socketservermetrics_failed_authentication_total{listener="CLIENTS"}`) ||
		strings.Contains(figures, `failed_authentication_total{listener="CLIENTS"} 0`) {
		t.Error("those who were not let in are not counted")
	}

	// A new certificate is for new connections, and those that are open stay.
	open, err := tls.Dial("tcp", s.Addr("CLIENTS").String(), a.Client("admin"))
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	before := open.ConnectionState().PeerCertificates[0]
	if err := os.WriteFile(keys, []byte(certs.PEM(a.Sign("newer"))), 0o600); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		next, err := tls.Dial("tcp", s.Addr("CLIENTS").String(), a.Client("admin"))
		if err != nil {
			t.Fatal(err)
		}
		shown := next.ConnectionState().PeerCertificates[0]
		next.Close()
		if !shown.Equal(before) {
			break
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the new certificate is not taken up")
		}
	}
	if err := versionsOver(open); err != nil {
		t.Errorf("the connection that was open: %v", err)
	}
}

func TestTLSWithoutKeysDoesNotStart(t *testing.T) {
	s := on(t, vfs.NewMem(), "listeners", "SSL://127.0.0.1:0")
	if err := s.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "the listener SSL: ssl.keystore.location is not set") {
		t.Error(err)
	}
}

const plainUsers = `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret" user_other="secret";`

// Each mechanism lets in who knows the password, by either protocol, and nobody else.
func TestSASL(t *testing.T) {
	a := newAuthority(t)
	for _, protocol := range []string{"SASL_PLAINTEXT", "SASL_SSL"} {
		t.Run(protocol, func(t *testing.T) {
			a.t = t
			s, _ := a.secured(protocol, "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "listener.name.clients.plain.sasl.jaas.config", plainUsers,
				"super.users", "User:admin;User:ANONYMOUS", "connection.failed.authentication.delay.ms", "50", "ssl.client.auth", "required")
			over := []kgo.Opt{kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}
			if protocol == "SASL_SSL" {
				over = append(over, kgo.DialTLSConfig(a.Client("")))
			}
			admin := kadm.NewClient(clientOf(t, s))
			var users []kadm.UpsertSCRAM
			for _, name := range []string{"admin", "other"} {
				for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
					altered, err := admin.AlterUserSCRAMs(t.Context(), nil, append(users, kadm.UpsertSCRAM{User: name, Mechanism: m, Iterations: 4096, Password: "secret"}))
					if err == nil {
						err = altered.Error()
					}
					if err != nil {
						t.Fatal(err)
					}
				}
			}
			for name, as := range map[string]func(user, password string) sasl.Mechanism{
				"PLAIN": func(user, password string) sasl.Mechanism {
					return plain.Auth{User: user, Pass: password}.AsMechanism()
				},
				"SCRAM-SHA-256": func(user, password string) sasl.Mechanism {
					return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
				},
				"SCRAM-SHA-512": func(user, password string) sasl.Mechanism {
					return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
				},
			} {
				if err := creates(t, clientAt(t, s, append(over, kgo.SASL(as("admin", "secret")))...), name); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				if err := creates(t, clientAt(t, s, append(over, kgo.SASL(as("other", "secret")))...), "none"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Errorf("%s as another user: %v", name, err)
				}
				for _, who := range [][2]string{{"admin", "wrong"}, {"nobody", "secret"}} {
					begun := time.Now()
					err := clientAt(t, s, append(over, kgo.SASL(as(who[0], who[1])))...).Ping(t.Context())
					if !errors.Is(err, kerr.SaslAuthenticationFailed) {
						t.Errorf("%s as %s with the password %s: %v", name, who[0], who[1], err)
					}
					if took := time.Since(begun); took < 50*time.Millisecond {
						t.Errorf("%s: refused after %s", name, took)
					}
				}
			}
			if _, figures := ask(t, s, "/metrics"); !strings.Contains(figures, `kafka_server_socketservermetrics_failed_authentication_total{listener="CLIENTS"} 6`) {
				t.Error("failed logins are not counted")
			}
			if err := clientAt(t, s, over...).Ping(t.Context()); err == nil {
				t.Error("a client without a login is answered")
			}
		})
	}
}

func TestADynamicTruststoreAppliesToTheNextConnection(t *testing.T) {
	t.Parallel()
	own, other := newAuthority(t), newAuthority(t)
	s, _ := own.secured("SSL", "ssl.client.auth", "required", "super.users", "User:ANONYMOUS")
	admin := kadm.NewClient(clientAt(t, s, kgo.SeedBrokers(s.Addr("PLAINTEXT").String())))
	client := other.Client("app")
	client.RootCAs = own.Client("").RootCAs
	for _, trusted := range []*authority{other, own} {
		file := filepath.Join(t.TempDir(), "trust.pem")
		if err := os.WriteFile(file, []byte(certs.PEM(own.Cert, nil)+certs.PEM(trusted.Cert, nil)), 0o600); err != nil {
			t.Fatal(err)
		}
		change := []kadm.AlterConfig{{Name: "listener.name.clients.ssl.truststore.location", Value: &file}}
		if responses, err := admin.AlterBrokerConfigs(t.Context(), change, 1); err != nil || responses[0].Err != nil {
			t.Fatal(responses, err)
		}
		conn, err := tls.Dial("tcp", s.Addr("CLIENTS").String(), client)
		if err == nil {
			err = versionsOver(conn)
			conn.Close()
		}
		if (err == nil) != (trusted == other) {
			t.Errorf("the client's CA is trusted: %t; its request returned %v", trusted == other, err)
		}
	}
}
