package cli_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// No broker lists the groups and transactions of a partition that has no leader.
func TestCommandsThatNeedAllCoordinators(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	options := []kafkatest.Option{kafkatest.Brokers(3)}
	for _, setting := range []string{
		"offsets.topic.num.partitions=3", "offsets.topic.replication.factor=1", "transaction.partition.verification.enable=false",
		"transaction.state.log.num.partitions=3", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	} {
		key, value, _ := strings.Cut(setting, "=")
		options = append(options, kafkatest.Property(key, value))
	}
	source, s := newShell(t, options...), newShell(t)
	source.ends(0, "topic create orders --assignment 1")
	source.agree()
	source.run("a\n", "produce", "orders")
	source.run("", "consume", "orders", "--group", "billing", "-n", "1")
	if _, _, err := source.cluster.Client(kgo.TransactionalID("x")).ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	source.ends(0, "topic create other --assignment 1")
	source.agree()
	source.hang("orders", time.Now().Add(-time.Hour))
	s.ends(0, "link create eu --topics other --groups .* --from "+source.cluster.Addrs()[0])

	source.cluster.StopNode(3)
	source.agree()
	_, _, said := source.tool("", "kafka-transactions", "--bootstrap-server", source.cluster.Addrs()[0], "find-hanging", "--topic", "orders")
	if !strings.Contains(said, "of __transaction_state has no leader") {
		t.Errorf("find-hanging said %q", said)
	}
	s.ends(1, "link promote eu other --plan", "of __consumer_offsets in the source has no leader")
}
