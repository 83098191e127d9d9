package worker_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/kafkatest"
)

// transact writes a record to the topic payments in a transaction of its own.
func transact(t *testing.T, producer *kgo.Client, value string, end kgo.TransactionEndTry) {
	t.Helper()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "payments", Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := producer.EndTransaction(t.Context(), end); err != nil {
		t.Fatal(err)
	}
}

func TestASinkReadsOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("payments", 1)
	producer := c.Client(kgo.TransactionalID("pay"))
	transact(t, producer, "aborted", kgo.TryAbort)
	transact(t, producer, "paid", kgo.TryCommit)
	transact(t, producer, "aborted last", kgo.TryAbort)
	n, dir := start(t, c, nil), t.TempDir()
	committed, all := filepath.Join(dir, "committed"), filepath.Join(dir, "all")
	sink := map[string]string{"connector.class": "FileStreamSink", "topics": "payments", "file": committed}
	n.put("committed", sink)
	n.put("all", map[string]string{"connector.class": "FileStreamSink", "topics": "payments", "file": all,
		"consumer.override.isolation.level": "read_uncommitted"})
	await(t, "the records of both sinks", func() bool { return read(committed) != "" && read(all) == "aborted\npaid\naborted last\n" })
	if got := read(committed); got != "paid\n" {
		t.Errorf("the sink has written %q", got)
	}

	// `capture verify` must not wait for the aborted tail, which the sink never commits.
	consumed := func(name string) bool {
		done, err := worker.HasConsumedAll(t.Context(), n.Worker, name, sink)
		if err != nil {
			t.Fatal(err)
		}
		return done
	}
	await(t, "the sink to count as done", func() bool { return consumed("committed") })
	if consumed("never started") {
		t.Error("a sink that has read nothing counts as done")
	}
}

func TestOnlyATransactionThatOutlastsItsTimeoutRaisesAnAlert(t *testing.T) {
	now := time.Now()
	for _, row := range []struct {
		err  error
		age  time.Duration
		want bool
	}{{nil, 0, false}, {task.Wait("its group"), 0, true}, {txns.Blocked{}, 10 * time.Minute, false}, {txns.Blocked{}, time.Hour, true}} {
		if got := worker.RaisesAlert(task.StallCause{Since: now.Add(-row.age), Err: row.err}, now); got != row.want {
			t.Errorf("%v for %v: %t", row.err, row.age, got)
		}
	}
}
