package link

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

const plainLogin = "org.apache.kafka.common.security.plain.PlainLoginModule required "

// TestSecureSourceWithLeastRights gives the link's user one right after the other, and no other than the page names.
func TestSecureSourceWithLeastRights(t *testing.T) {
	const topic = "orders"
	certificate, key := selfSigned(t)
	source, target := startSource(t, map[string]string{
		"listeners":                      "PLAINTEXT://{addr},CONTROLLER://{controller},SASL_SSL://{free}",
		"advertised.listeners":           "PLAINTEXT://{addr},SASL_SSL://{free}",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
		"inter.broker.listener.name":     "PLAINTEXT",
		"ssl.keystore.type":              "PEM",
		"ssl.keystore.location":          save(t, key+certificate),
		"sasl.enabled.mechanisms":        "PLAIN",
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                    "User:ANONYMOUS",

		"listener.name.sasl_ssl.plain.sasl.jaas.config": plainLogin + `user_link="honey";`,
	}), startMillrace(t, nil)
	source.create(topic, 2, nil)
	source.create("salaries", 1, nil)
	written := newLedger()
	written.write(source.context(), source.client(), false, true, load{topic: topic, partitions: 2}.records("there", 0))
	var at kadm.Offsets
	at.AddOffset(topic, 0, 1, -1)
	eventually(t, "commit", func() error { return source.admin.CommitAllOffsets(source.context(), "billing", at) })

	secure := regexp.MustCompile(`SASL_SSL://(\S+)`).FindStringSubmatch(string(must(os.ReadFile(source.members[0].Properties))))[1]
	login := func(password string) string {
		return save(t, fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=%s\n"+
			"sasl.mechanism=PLAIN\nsasl.jaas.config=%susername=\"link\" password=%q;\n", secure, save(t, certificate), plainLogin, password))
	}
	create := []string{"create", "eu", "--topics", topic, "--groups", "billing", "--config", login("honey")}
	refused := func(args []string, texts ...string) {
		t.Helper()
		eventually(t, "name what is wrong", func() error { // brokers learn of a new right a moment later
			out, err := target.try(append(args, "--plan")...)
			for _, text := range texts {
				if unwanted, not := strings.CutPrefix(text, "!"); err == nil || regexp.MustCompile(unwanted).MatchString(out) == not {
					return fmt.Errorf("%s does not fit: %s", text, out)
				}
			}
			t.Log(out)
			return nil
		})
	}
	grant := func(b *kadm.ACLBuilder, op kadm.ACLOperation) {
		t.Helper()
		results, err := source.admin.CreateACLs(source.context(), b.Allow("User:link").AllowHosts().Operations(op).ResourcePatternType(kadm.ACLPatternLiteral))
		if err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	const read, configs, groups = `READ\b.*orders`, `DESCRIBE_CONFIGS\b.*orders`, `DESCRIBE\b.*billing`
	refused(append(create[:7:7], login("vinegar")), "(?i)login|password", "!vinegar")
	refused(create, read, groups)
	grant(kadm.NewACLs().Topics(topic), kadm.OpRead)
	refused(create, "!"+read, configs, groups)
	grant(kadm.NewACLs().Topics(topic), kadm.OpDescribeConfigs)
	refused(create, "!"+configs, groups)
	grant(kadm.NewACLs().Groups("billing"), kadm.OpDescribe)
	eventually(t, "create the link", func() error { _, err := target.try(create...); return err })

	target.link("alter", "eu", "--topics", ".*")
	target.awaitCopies("eu", source, topic)
	if out := target.link("status", "eu", "-o", "json"); strings.Contains(out, "salaries") || strings.Contains(out, "honey") {
		t.Errorf("the status shows what it should not: %s", out)
	}
	t.Log(target.link("verify", "eu"), target.link("promote", "eu", topic, "--plan"), target.link("promote", "eu", topic))
	if got, err := target.admin.FetchOffsets(target.context(), "billing"); err != nil || got[topic][0].At != 1 {
		t.Errorf("the group has %v, %v", got, err)
	}
	records := []*kgo.Record{{Topic: topic, Key: []byte("here")}}
	written.write(target.context(), target.client(), false, true, records)
	if read := target.readAll(topic); len(read) != 5 {
		t.Errorf("the promoted topic has %v", read)
	}
	target.link("delete", "eu")
}

func save(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// selfSigned returns a certificate for loopback and its key, as PEM.
func selfSigned(t *testing.T) (certificate, key string) {
	cert, private := certs.SelfSigned(t, &x509.Certificate{Subject: pkix.Name{CommonName: t.Name()}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true})
	certificate = certs.PEM(cert, nil)
	return certificate, strings.TrimPrefix(certs.PEM(cert, private), certificate)
}
