package nodetest_test

import (
	"context"
	"encoding/base64"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/internal/admin/access"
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

func TestAWaitingFetchOfARemovedUserGetsNoRecords(t *testing.T) {
	for _, removed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			const modules = "org.apache.kafka.common.security."
			options, _ := nodesWith(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256", "super.users", "User:admin;User:ada",
				"sasl.jaas.config", modules+`plain.PlainLoginModule required user_admin="secret";`)
			cluster := kafkatest.Start(t, append(options, kafkatest.InMemory())...)
			producer := over(t, cluster, nil, plainAuth("admin", "secret"))
			admin := kadm.NewClient(producer)
			must(access.SetPassword(t.Context(), admin, "ada", "secret", kadm.ScramSha256))
			topic, err := admin.CreateTopic(t.Context(), 1, 1, nil, "t")
			must(err)
			produce := func() {
				must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr())
			}
			produce()

			request, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
			request.MaxWaitMillis, request.MinBytes = 60_000, 1
			partition.FetchOffset, partition.PartitionMaxBytes = 1, 1<<20
			request.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
			broker := over(t, cluster, nil, scram.Auth{User: "ada", Pass: "secret"}.AsSha256Mechanism()).SeedBrokers()[0]
			served := make(chan bool)
			go func() {
				response, err := request.RequestWith(t.Context(), broker)
				served <- err == nil && len(response.Topics[0].Partitions[0].RecordBatches) > 0
			}()
			time.Sleep(time.Second)
			if removed {
				must(access.RemovePassword(t.Context(), admin, "ada", kadm.ScramSha256))
			}
			produce()
			if got := <-served; got == removed {
				t.Errorf("user removed: %t, records served: %t", removed, got)
			}
		})
	}
}
