package client_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/client"
	"github.com/millrace-io/millrace/kafkatest"
)

// Programs that are configured by one file write in transactions, and read what is committed as members of a group.
func TestClientsOfOneFile(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("orders", 1)
	t.Setenv("MILLRACE_TEST_GROUP", "billing")
	file := filepath.Join(t.TempDir(), "client.properties")
	text := "\ufeffbootstrap.servers=" + c.Addrs()[0] + `
transactional.id=orders-1
isolation.level=read_committed
auto.offset.reset=earliest
fetch.max.wait.ms=50
key.serializer=org.apache.kafka.common.serialization.StringSerializer
config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
group.id=${env:MILLRACE_TEST_GROUP}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	properties, err := client.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	if unused, err := client.Unused(properties); strings.Join(unused, " ") != "key.serializer" || err != nil {
		t.Errorf("without an effect: %v, %v", unused, err)
	}
	open := func(translate func(map[string]string) ([]kgo.Opt, error), more ...kgo.Opt) *kgo.Client {
		t.Helper()
		options, err := translate(properties)
		if err != nil {
			t.Fatal(err)
		}
		made, err := kgo.NewClient(append(options, more...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(made.Close)
		return made
	}

	producer := open(client.Producer)
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		text := map[kgo.TransactionEndTry]string{kgo.TryAbort: "aborted", kgo.TryCommit: "committed"}[end]
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(text)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}

	consumer, admin := open(client.Consumer, kgo.ConsumeTopics("orders")), kadm.NewClient(open(client.Options))
	read := ""
	for read == "" {
		fetches := consumer.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for r := range fetches.RecordsAll() {
			read += string(r.Value)
		}
	}
	if read != "committed" {
		t.Errorf("read %q", read)
	}
	if err := consumer.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	if offsets, err := admin.FetchOffsets(t.Context(), "billing"); err != nil || len(offsets) != 1 {
		t.Errorf("the group has %v, %v", offsets, err)
	}
	if _, err := client.Unused(map[string]string{"grup.id": "x"}); err == nil {
		t.Error("a mistyped key is accepted")
	}
}

func TestOptionsWithoutBootstrapServersKeepTheCallersBrokers(t *testing.T) {
	options, err := client.Options(map[string]string{"client.id": "app"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers("127.0.0.1:1")}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if seeds := c.OptValue(kgo.SeedBrokers).([]string); len(seeds) != 1 || seeds[0] != "127.0.0.1:1" {
		t.Errorf("the client starts at %v", seeds)
	}
}
