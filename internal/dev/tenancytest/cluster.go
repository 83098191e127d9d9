// Package tenancytest tests that an HTTP service applies a cluster's users and ACLs.
package tenancytest

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/kafkatest"
)

// Secret is planted in records and configurations. No denial may contain it.
const Secret = "PRIVATE"

// spareUsers is how many users NewUser can hand out.
const spareUsers = 100

// Cluster has an authorizer, and accepts passwords and signed tokens. The user "admin" is a super user. The users "shop" and "pay" own the
// topics, groups and connectors with their prefix, and the user "nobody" has no ACL. The password of NAME is NAME-password.
type Cluster struct {
	*kafkatest.Cluster
	t     testing.TB
	Admin *kgo.Client
	Log   Log

	dir       string
	authority tls.Certificate // its key also signs tokens
	users     int
	tokens    map[string]string       // by user
	clients   map[string]*http.Client // by the user of their certificate
}

// Log collects what services log.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (l *Log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// Logger writes to the log.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// Has reports whether one line has all the words.
func (l *Log) Has(words ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) }) {
			return true
		}
	}
	return false
}

// Start runs a cluster until the test ends.
func Start(t testing.TB, options ...kafkatest.Option) *Cluster {
	c := &Cluster{t: t, dir: t.TempDir(), tokens: map[string]string{}, clients: map[string]*http.Client{}}
	c.authority = c.issue("authority", &x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign}, nil)
	point, err := c.authority.PrivateKey.(*ecdsa.PrivateKey).PublicKey.Bytes()
	c.Must(err)
	keys := c.write("keys.json", fmt.Sprintf(`{"keys":[{"kty":"EC","crv":"P-256","kid":"k","x":%q,"y":%q}]}`, encode(point[1:33]), encode(point[33:])))
	users := []string{"admin", "shop", "pay", "nobody"}
	for n := range spareUsers {
		users = append(users, fmt.Sprint("user", n))
	}
	module := strings.TrimSuffix(JAAS("admin"), ";")
	for _, user := range users {
		module += fmt.Sprintf(` user_%s="%[1]s-password"`, user)
	}
	for key, value := range map[string]string{
		"listener.security.protocol.map":       "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms":              "PLAIN,SCRAM-SHA-256,OAUTHBEARER",
		"sasl.mechanism.inter.broker.protocol": "PLAIN",
		"sasl.jaas.config":                     module + ";",
		"sasl.oauthbearer.jwks.endpoint.url":   "file://" + keys,
		"sasl.oauthbearer.expected.issuer":     "provider",
		"sasl.oauthbearer.expected.audience":   "kafka",
		"authorizer.class.name":                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                          "User:admin",
		"offsets.topic.num.partitions":         "1",
	} {
		options = append(options, kafkatest.Property(key, value))
	}
	c.Cluster = kafkatest.Start(t, options...)
	c.Admin = c.Client(c.As("admin")...)
	for _, team := range []string{"shop", "pay"} {
		c.Allow(team, tenancy.OnTopic(acl.All, team+".*"), tenancy.OnGroup(acl.All, team+".*"), tenancy.OnGroup(acl.All, "connect-"+team+".*"))
	}
	return c
}

// Must fails the test at an error.
func (c *Cluster) Must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// JAAS returns the sasl.jaas.config of a user.
func JAAS(user string) string {
	return fmt.Sprintf(`org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password="%[1]s-password";`, user)
}

// As returns the options of a user's Kafka client.
func (c *Cluster) As(user string) []kgo.Opt {
	return append(c.KafkaOpts(), kgo.SASL(plain.Auth{User: user, Pass: user + "-password"}.AsMechanism()))
}

// Properties returns those of a user's Kafka client.
func (c *Cluster) Properties(user string) client.Properties {
	return client.Properties{"bootstrap.servers": strings.Join(c.Addrs(), ","), "security.protocol": "SASL_PLAINTEXT",
		"sasl.mechanism": "PLAIN", "sasl.jaas.config": JAAS(user)}
}

// NewUser returns a user without ACLs.
func (c *Cluster) NewUser() string {
	c.users++
	return fmt.Sprint("user", c.users-1)
}

// Rules returns the ACLs for some permissions. A name that ends with * is a prefix.
func Rules(user string, permission kmsg.ACLPermissionType, all ...tenancy.Permission) (rules []access.Rule) {
	for _, p := range all {
		r := access.Rule{Resource: p.Resource(), Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperation(p.Operation), Permission: permission}
		r.Pattern = acl.Literal
		if prefix, is := strings.CutSuffix(p.Name, "*"); is && prefix != "" {
			r.Name, r.Pattern = prefix, acl.Prefixed
		}
		rules = append(rules, r)
	}
	return rules
}

// Allow adds ACLs.
func (c *Cluster) Allow(user string, all ...tenancy.Permission) {
	c.Must(access.AddRules(c.t.Context(), c.Admin, Rules(user, acl.Allow, all...)))
}

// Deny adds ACLs.
func (c *Cluster) Deny(user string, all ...tenancy.Permission) {
	c.Must(access.AddRules(c.t.Context(), c.Admin, Rules(user, acl.Deny, all...)))
}

// Plant creates a topic with one record that has the Secret, and a group of the same name.
func (c *Cluster) Plant(topic string) {
	admin := kadm.NewClient(c.Admin)
	_, err := admin.CreateTopic(c.t.Context(), 1, 1, nil, topic)
	c.Must(err)
	c.Must(c.Admin.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Value: []byte(strconv.Quote(Secret))}).FirstErr())
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 0, -1)
	c.Must(admin.CommitAllOffsets(c.t.Context(), topic, offsets))
}

// State describes the ACLs and some topics, for a comparison.
func (c *Cluster) State(topics ...string) string {
	ctx := c.t.Context()
	admin, err := kadm.NewOptClient(c.As("admin")...) // a new client has no cached metadata
	c.Must(err)
	defer admin.Close()
	ends, err := admin.ListEndOffsets(ctx, topics...)
	c.Must(err)
	settings, err := admin.DescribeTopicConfigs(ctx, topics...)
	c.Must(err)
	rules, err := access.Rules(ctx, c.Admin, nil)
	c.Must(err)
	text, err := json.Marshal(settings)
	c.Must(err)
	return fmt.Sprint(ends, len(rules), string(text))
}

// GateConfig configures a gate that acts as admin.
func (c *Cluster) GateConfig() tenancy.Config {
	return tenancy.Config{Own: c.As("admin"), Listener: c.KafkaOpts(), Mechanisms: []string{"PLAIN", "SCRAM-SHA-512", "SCRAM-SHA-256", "OAUTHBEARER"},
		SuperUsers: map[string]bool{"User:admin": true}, Log: c.Log.Logger()}
}

// Guard puts a gate in front of a handler.
func (c *Cluster) Guard(cfg tenancy.Config, next http.Handler) http.Handler {
	gate := tenancy.New(cfg)
	c.t.Cleanup(gate.Close)
	login := gate.Login()
	return login.Guard(httpserver.Config{Log: cfg.Log}, login.Administrators().Guard(next))
}
