package programs

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// TestTLSAndACLs gives each program only the ACLs that docs/start/works-with.md lists.
func TestTLSAndACLs(t *testing.T) {
	const password = "correct-horse"
	eachProgram(t, programs, func(t *testing.T, p program) {
		authority, secure := certs.NewAuthority(t), process.FreeAddr(t)
		cluster := startCluster(t, 1, func(m oracle.Member) []string {
			listeners := "PLAINTEXT://" + m.Addr + ",SASL_SSL://" + secure
			return []string{
				"listeners=" + listeners + ",CONTROLLER://" + m.ControllerAddr,
				"advertised.listeners=" + listeners,
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
				"ssl.keystore.type=PEM",
				"ssl.keystore.location=" + writeFile(t, t.TempDir(), "broker.pem", certs.PEM(authority.Sign("broker"))),
				"sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN",
				"listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required " +
					fmt.Sprintf("user_%s=%q;", p.name, password),
				"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
				"super.users=User:ANONYMOUS", // the test's own clients, on the plaintext listener
			}
		})
		j := newJob(t, p, cluster.Addr)
		user := kadm.UpsertSCRAM{User: p.name, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}
		altered, err := kadm.NewClient(j.producer).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})
		check(t, err)
		check(t, altered.Error())
		acls := append([]string{"read topic:" + p.inputTopic(), "write topic:" + p.outputTopic()}, p.acls...)
		if p.group != "" {
			acls = append(acls, "read group:"+p.group)
		}
		for _, acl := range acls {
			millrace(t, cluster.Addr, "acl allow "+p.name+" "+acl)
		}

		j.env["BROKERS"] = secure
		j.env["CA_FILE"] = writeFile(t, j.dir, "ca.pem", certs.PEM(authority.Cert, nil))
		j.env["PASSWORD"] = password
		j.start()
		j.verify("with TLS and ACLs", p.guarantee)
		check(t, j.awaitCommit())

		asJob := newClient(t, secure, kgo.DialTLSConfig(authority.Client("")), kgo.SASL(scram.Auth{User: p.name, Pass: password}.AsSha512Mechanism()))
		if err := asJob.ProduceSync(t.Context(), &kgo.Record{Topic: p.inputTopic()}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("the ACLs are not enforced: a write of the job's user to its input returned %v", err)
		}
	})
}
