package backupstore

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

func TestReleasesOfApacheKafka(t *testing.T) {
	testrun.NeedsLong(t)
	small := map[string]string{"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"}
	t.Run("2.1 is refused", func(t *testing.T) {
		_, options := withOrders(t, oracle.StartWithZooKeeper(t, "broker-2.1", small), must(store.Open(t.TempDir())))
		if err := backup.Run(t.Context(), options); err == nil || !strings.Contains(err.Error(), "2.8 or later") {
			t.Error(err)
		}
	})
	t.Run("3.9", func(t *testing.T) { copiesKafka(t, oracle.StartWithZooKeeper(t, "broker-3.9", small)) })
	t.Run("4", func(t *testing.T) { copiesKafka(t, oracle.Start(t, small).Addr) })
}

func copiesKafka(t *testing.T, address string) {
	ctx, s := t.Context(), must(store.Open(t.TempDir()))
	client, options := withOrders(t, address, s)
	admin := kadm.NewClient(client)
	point := func() *format.Point {
		t.Helper()
		running, stop := context.WithTimeout(ctx, 30*time.Second)
		defer stop()
		options.Once, options.Every, options.OnPoint = false, time.Second, func(p backup.Progress) {
			if p.Kind == format.Exact {
				stop()
			}
		}
		succeeds(t, backup.Run(running, options))
		p := must(must(format.Open(ctx, s)).Choose(ctx, time.Time{}, format.Partial)).Point
		if p.Kind != format.Exact || p.Warnings != nil {
			t.Fatalf("the point is %s: %v %v", p.Kind, p.Reasons, p.Warnings)
		}
		return p
	}
	succeeds(t, client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())
	for _, group := range []string{"audit", "billing"} {
		succeeds(t, admin.CommitAllOffsets(ctx, group, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}}))
	}
	if p := point(); len(p.Groups) != 2 || p.Groups[1].Offsets[0].Offset != 1 || p.Topics[0].Partitions[0].End != 1 {
		t.Fatalf("%+v", p)
	}

	producer := must(kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("app")))
	defer producer.Close()
	succeeds(t, producer.BeginTransaction())
	succeeds(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders", Value: []byte("precious")}).FirstErr())
	succeeds(t, producer.EndTransaction(ctx, kgo.TryCommit))
	must(admin.DeleteRecords(ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 2}}}))
	if p := point(); p.Missed != 1 || p.Topics[0].Partitions[0].Start != 2 {
		t.Fatalf("%+v", p)
	}

	must(admin.DeleteTopic(ctx, "orders"))
	testrun.Await(t, time.Minute, "the deletion", func() bool { return point().Deleted != nil })
	hasTheDeletedTopic(t, s)
}
