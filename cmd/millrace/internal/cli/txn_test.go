package cli_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/kafkatest"
)

// hang leaves a transaction that no coordinator knows in a partition of broker 1, as a late request did before KIP-890.
func (s *shell) hang(topic string, written time.Time) {
	s.t.Helper()
	o := record.NewBuilderOptions()
	o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = 4711, 0, 0, true
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: written.UnixMilli(), Value: []byte("hangs")})
	request, t, p := kmsg.NewPtrProduceRequest(), kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	request.Acks, request.TimeoutMillis, request.TransactionID = -1, 5000, kmsg.StringPtr("gone")
	t.Topic, p.Records = topic, b.Build(nil)
	t.Partitions = append(t.Partitions, p)
	request.Topics = append(request.Topics, t)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(0, 11) // from 12 on the coordinator is asked in any case
	client := s.cluster.Client(kgo.MaxVersions(versions))
	response, err := request.RequestWith(s.t.Context(), client.Broker(1))
	if err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
		s.t.Fatalf("%+v, %v", response, err)
	}
}

func TestTransactionCommands(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Property("transaction.partition.verification.enable", "false"))
	s.cluster.CreateTopic("t", 1)
	ctx := t.Context()
	producer := s.cluster.Client(kgo.TransactionalID("x"))
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("a")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s.hang("t", time.Now().Add(-time.Hour))
	s.says("^Would abort the transaction of producer 4711", "txn abort t/0 1 --dry-run")

	for command, want := range map[string]string{
		"txn list":                        `^TRANSACTIONAL ID  STATE    PRODUCER  COORDINATOR\nx                 Ongoing +\d+            1\n$`,
		"txn list x|y --output json":      `^{"transactionalId":"x","coordinator":1,"producerId":\d+,"state":"Ongoing"}\n$`,
		"txn describe x":                  `(?s)^Transactional id  x\nState             Ongoing\nProducer          \d+, epoch 0\n.*\nPartitions        t/0\n$`,
		"txn list --hanging":              `^PARTITION  START OFFSET  PRODUCER  EPOCH  LAST WRITE\nt/0                   1      4711      0  [\d: -]{19}(Z|[+-][\d:]{5})\n$`,
		"txn list --hanging --longer 2h":  `^$`,
		"txn list --hanging -o json":      `^{"topic":"t","partition":0,"startOffset":1,"producerId":4711,"producerEpoch":0,"lastWrite":".*"}\n$`,
		"txn list --state CompleteCommit": `^$`,
	} {
		if code, stdout, stderr := s.try("", strings.Fields(command)...); code != 0 || !regexp.MustCompile(want).MatchString(stdout) {
			t.Errorf("%s: code %d, said %s\nprinted\n%s\nwant %s", command, code, stderr, stdout, want)
		}
	}
	for command, want := range map[string]string{
		"list":                                       `^TransactionalId\tCoordinator\tProducerId\tTransactionState\t\nx              \t1          \t\d+ +\tOngoing         \t\n$`,
		"list --transactional-id-pattern y.*":        `^TransactionalId\tCoordinator\tProducerId\tTransactionState\t\n$`,
		"describe --transactional-id x":              `^CoordinatorId\tTransactionalId\tProducerId\t.*\n1            \tx              \t\d+ +\t0            \tOngoing         \t\d+ +\t\d{13} +\t\d+ +\tt-0            \t\n$`,
		"describe-producers --topic t --partition 0": `(?m)^4711      \t0            \t-1                    \t0           \t\d{13}\t1                            \t$`,
		"find-hanging --topic t":                     `^Topic\tPartition\tProducerId\tProducerEpoch\tCoordinatorEpoch\tStartOffset\tLastTimestamp\tDuration\(min\)\t\nt    \t0        \t4711      \t0            \t-1              \t1          \t\d{13}\t60           \t\n$`,
	} {
		words := append([]string{"--bootstrap-server", s.cluster.Addrs()[0]}, strings.Fields(command)...)
		if code, stdout, stderr := s.tool("", "kafka-transactions", words...); code != 0 || !regexp.MustCompile(want).MatchString(stdout) {
			t.Errorf("kafka-transactions %s: code %d, said %s\nprinted\n%s\nwant %s", command, code, stderr, stdout, want)
		}
	}
	s.follow(transcript{
		{"kafka-transactions --bootstrap-server {b} abort --topic t --partition 0 --start-offset 9", "", "", "Could not find any open transactions starting at offset 9 on partition t-0"},
		{"kafka-transactions --bootstrap-server {b} find-hanging", "", "", "requires either --topic or --broker-id"},
		{"kafka-transactions --bootstrap-server {b} nothing", "", "", "invalid choice: 'nothing'"},
		{"kafka-transactions list", "", "", "argument --bootstrap-server is required"},
	})
	s.fails(1, "no transaction that is open in t/0 begins at offset 9", "", "txn", "abort", "t/0", "9")
	s.fails(1, `no producer has the transactional id "y"`, "", "txn", "describe", "y")
	s.is(s.run("", "txn", "abort", "t/0", "1"), "Aborted the transaction of producer 4711 in t/0.\n")

	// What lies behind the hanging transaction can be read, once the transaction's marker is written.
	if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	s.is(s.run("", "consume", "t", "--follow", "--isolation", "read_committed", "--count", "1", "--format", `%v\n`), "a\n")

	s.hang("t", time.Now().Add(-time.Hour))
	s.follow(transcript{{"kafka-transactions --bootstrap-server {b} abort --topic t --partition 0 --producer-id 4711 --producer-epoch 0 --coordinator-epoch -1", "", "", ""}})
	s.is(s.run("", "txn", "list", "--hanging", "--output", "json"), "")
}
