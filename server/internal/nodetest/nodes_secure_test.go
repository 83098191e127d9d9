package nodetest_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/internal/network/gssapi/kdctest"
	"github.com/millrace-io/millrace/kafkatest"
)

// nodesWith returns the properties by which nodes speak a security protocol on both of their listeners.
func nodesWith(t *testing.T, protocol string, keysAndValues ...string) (options []kafkatest.Option, client *tls.Config) {
	ca := certs.NewAuthority(t)
	node, authority, client := certs.PEM(ca.Sign("node")), certs.PEM(ca.Cert, nil), ca.Client("client")
	client.ServerName = "127.0.0.1"
	certificate, key, _ := strings.Cut(node, "-----BEGIN PRIVATE KEY")
	for _, p := range append([][2]string{
		{"listener.security.protocol.map", "PLAINTEXT:" + protocol + ",CONTROLLER:" + protocol},
		{"ssl.keystore.type", "PEM"}, {"ssl.keystore.certificate.chain", certificate}, {"ssl.keystore.key", "-----BEGIN PRIVATE KEY" + key},
		{"ssl.truststore.type", "PEM"}, {"ssl.truststore.certificates", authority}, {"ssl.endpoint.identification.algorithm", ""},
		{"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
	}, pairs(keysAndValues)...) {
		options = append(options, kafkatest.Property(p[0], p[1]))
	}
	return options, client
}

func pairs(keysAndValues []string) (all [][2]string) {
	for i := 0; i < len(keysAndValues); i += 2 {
		all = append(all, [2]string{keysAndValues[i], keysAndValues[i+1]})
	}
	return all
}

// over is a client of a cluster by TLS or a login; nil for none.
func over(t *testing.T, c *kafkatest.Cluster, tlsConfig *tls.Config, login sasl.Mechanism) *kgo.Client {
	t.Helper()
	options := []kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(50 * time.Millisecond), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := c.Dialer()(ctx, network, address)
		if err == nil && tlsConfig != nil {
			conn = tls.Client(conn, tlsConfig)
		}
		return conn, err
	})}
	if login != nil {
		options = append(options, kgo.SASL(login))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Nodes that log in to each other, or show certificates, are a cluster; its records are on all of them.
func TestNodesAreSecuredAmongThemselves(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const users = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret" user_admin="other";`
	admin := plain.Auth{User: "admin", Pass: "other"}.AsMechanism()
	for _, test := range []struct {
		protocol string
		login    sasl.Mechanism
		more     []string
	}{
		{"SSL", nil, []string{"ssl.client.auth", "required", "ssl.principal.mapping.rules", "RULE:^CN=(.*?),O=Example$/$1/", "super.users", "User:node;User:client"}},
		{"SASL_PLAINTEXT", admin, []string{"sasl.jaas.config", users, "sasl.enabled.mechanisms", "PLAIN", "sasl.mechanism.inter.broker.protocol", "PLAIN", "sasl.mechanism.controller.protocol", "PLAIN", "super.users", "User:node;User:admin"}},
		{"SASL_SSL", admin, []string{"sasl.jaas.config", users, "sasl.enabled.mechanisms", "PLAIN", "sasl.mechanism.inter.broker.protocol", "PLAIN", "sasl.mechanism.controller.protocol", "PLAIN", "super.users", "User:node;User:admin"}},
	} {
		t.Run(test.protocol, func(t *testing.T) {
			t.Parallel()
			options, by := nodesWith(t, test.protocol, test.more...)
			if test.protocol == "SASL_PLAINTEXT" {
				by = nil
			}
			c := kafkatest.Start(t, append(options, kafkatest.Brokers(3))...)
			client := over(t, c, by, test.login)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			made, err := kadm.NewClient(client).CreateTopic(ctx, 3, 3, map[string]*string{"min.insync.replicas": kadm.StringPtr("3")}, "orders")
			if err = errors.Join(err, made.Err); err != nil {
				t.Fatal(err)
			}
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("tea")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// Nodes log in to each other by tokens and by tickets as well, as the user that these name.
func TestNodesLogInWithoutAPassword(t *testing.T) {
	kdc := kdctest.Start(t, "kafka/localhost", "kafka/node-1", "kafka/node-2", "kafka/node-3")
	for _, mechanism := range []string{"OAUTHBEARER", "GSSAPI"} {
		t.Run(mechanism, func(t *testing.T) {
			options, _ := nodesWith(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms", mechanism+",PLAIN", "sasl.kerberos.service.name", "kafka", "super.users", "User:kafka;User:admin",
				"sasl.mechanism.inter.broker.protocol", mechanism, "sasl.mechanism.controller.protocol", mechanism,
				"sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="other";`)
			module := func(node int, listener, principal string) {
				text := `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="kafka";`
				if mechanism == "GSSAPI" {
					text = fmt.Sprintf(`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal="%s@TEST";`, kdc.Keytab(t, principal), principal)
				}
				options = append(options, kafkatest.NodeProperty(node, "listener.name."+listener+"."+strings.ToLower(mechanism)+".sasl.jaas.config", text))
			}
			for node := 1; node <= 3; node++ { // each has the principal of the host that the others reach the listener at
				module(node, "plaintext", "kafka/localhost")
				module(node, "controller", fmt.Sprint("kafka/node-", node))
			}
			c := kafkatest.Start(t, append(options, kafkatest.Brokers(3))...)
			client := over(t, c, nil, plainAuth("admin", "other"))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			made, err := kadm.NewClient(client).CreateTopic(ctx, 3, 3, map[string]*string{"min.insync.replicas": kadm.StringPtr("3")}, "orders")
			if err = errors.Join(err, made.Err); err != nil {
				t.Fatal(err)
			}
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("tea")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// A login that runs out is renewed before that, and no leadership moves for it.
func TestNodesRenewTheirLogins(t *testing.T) {
	options, _ := nodesWith(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN", "sasl.mechanism.inter.broker.protocol", "PLAIN", "sasl.mechanism.controller.protocol", "PLAIN",
		"sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret";`, "super.users", "User:node", "connections.max.reauth.ms", "2200") // this client renews its login a second before that, and twice within a second is refused
	c := kafkatest.Start(t, append(options, kafkatest.Brokers(3))...)
	client := over(t, c, nil, plain.Auth{User: "node", Pass: "secret"}.AsMechanism())
	admin := kadm.NewClient(client)
	made, err := admin.CreateTopic(t.Context(), 3, 3, map[string]*string{"min.insync.replicas": kadm.StringPtr("3")}, "orders")
	if err = errors.Join(err, made.Err); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); time.Since(begun) < 2500*time.Millisecond; {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("tea")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	topics, err := admin.ListTopics(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range topics["orders"].Partitions {
		if p.LeaderEpoch != 0 {
			t.Errorf("partition %d has had %d other leaders", p.Partition, p.LeaderEpoch)
		}
	}
}

func plainAuth(user, password string) sasl.Mechanism {
	return plain.Auth{User: user, Pass: password}.AsMechanism()
}
