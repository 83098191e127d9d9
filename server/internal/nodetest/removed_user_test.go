package nodetest_test

import (
	"context"
	"encoding/base64"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/internal/client/access"
	"github.com/millrace-io/millrace/kafkatest"
)

// The client does not repeat a request to a given broker, so one that succeeds has used the connection from before the change.
func TestOnlyTheRemovalOfAStoredUserEndsItsConnections(t *testing.T) {
	const sha256, sha512 = kadm.ScramSha256, kadm.ScramSha512
	const addedAgain = "a removed user that is added again"
	for name, c := range map[string]struct {
		user, login string
		remove      []kadm.ScramMechanism // none: the password changes
		stays       bool
	}{
		"a removed user":                  {"ada", "SCRAM", []kadm.ScramMechanism{sha256, sha512}, false},
		addedAgain:                        {"ada", "SCRAM", []kadm.ScramMechanism{sha256, sha512}, false},
		"a changed password":              {"ada", "SCRAM", nil, true},
		"a user with another mechanism":   {"ada", "SCRAM", []kadm.ScramMechanism{sha256}, true},
		"the user of the nodes":           {"node", "SCRAM", []kadm.ScramMechanism{sha256, sha512}, true},
		"a delegation token of that user": {"ada", "token", []kadm.ScramMechanism{sha256, sha512}, true},
		"a PLAIN user of the same name":   {"ada", "PLAIN", []kadm.ScramMechanism{sha256, sha512}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			const modules = "org.apache.kafka.common.security."
			options, _ := nodesWith(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256", "super.users", "User:admin",
				"inter.broker.listener.name", "PLAINTEXT", "delegation.token.secret.key", "secret",
				"sasl.jaas.config", modules+`plain.PlainLoginModule required user_admin="secret" user_ada="secret";`,
				"listener.name.plaintext.scram-sha-256.sasl.jaas.config",
				modules+`scram.ScramLoginModule required username="node" password="secret";`)
			cluster := kafkatest.Start(t, append(options, kafkatest.InMemory())...)
			admin := kadm.NewClient(over(t, cluster, nil, plainAuth("admin", "secret")))
			must(access.SetPassword(t.Context(), admin, c.user, "secret", sha256, sha512))
			var login sasl.Mechanism
			switch c.login {
			case "SCRAM":
				login = scram.Auth{User: c.user, Pass: "secret"}.AsSha256Mechanism()
			case "PLAIN":
				login = plainAuth(c.user, "secret")
			case "token":
				token, err := admin.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: c.user}})
				must(err)
				login = scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha256Mechanism()
			}
			broker := over(t, cluster, nil, login).SeedBrokers()[0]
			request := func() error {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := broker.Request(ctx, kmsg.NewPtrMetadataRequest())
				return err
			}
			must(request())
			if c.remove == nil {
				must(access.SetPassword(t.Context(), admin, c.user, "another", sha256, sha512))
			}
			must(access.RemovePassword(t.Context(), admin, c.user, c.remove...))
			if name == addedAgain {
				must(access.SetPassword(t.Context(), admin, c.user, "another", sha256, sha512))
			}
			if err := request(); (err == nil) != c.stays {
				t.Errorf("%s: the next request ends with %v", name, err)
			}
		})
	}
}
