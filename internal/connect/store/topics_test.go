package store_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan/scantest"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/kafkatest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func cluster(t *testing.T) *kafkatest.Cluster {
	c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("transaction.state.log.num.partitions", "1"))
	c.CreateTopic("offsets", 1, "cleanup.policy", "compact")
	write(t, c.Client())
	return c
}

func write(t *testing.T, client *kgo.Client) {
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "offsets", Key: []byte("k"), Value: []byte("v")}).FirstErr())
}

// open returns the topics, and how many records were applied.
func open(t *testing.T, c *kafkatest.Cluster) (*store.Topics, *atomic.Int32) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	applied := new(atomic.Int32)
	topics, err := store.OpenTopics(ctx, append(c.KafkaOpts(), kgo.FetchIsolationLevel(kgo.ReadCommitted())), false,
		slog.New(slog.DiscardHandler), func(_ context.Context, _ string, step func() error) error { return step() },
		&store.Topic{Name: "offsets", Apply: func(*kgo.Record) { applied.Add(1) }})
	must(t, err)
	t.Cleanup(topics.Close)
	return topics, applied
}

func TestTopicsOpenWithAnEndThatIsCompactedAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(t)
		scantest.CompactEndAway(t, c.Client, "offsets")
		began := time.Now()
		topics, applied := open(t, c)
		opened := time.Now()
		must(t, topics.Sync(t.Context(), "offsets"))
		if applied.Load() != 1 || opened.Sub(began) > time.Second || time.Since(opened) > 100*time.Millisecond {
			t.Errorf("%d records after %v, and the next Sync took %v", applied.Load(), opened.Sub(began), time.Since(opened))
		}
	})
}

func TestSettleSeesWhatIsBehindAnOpenTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(t)
		other := c.Client(kgo.TransactionalID("other task"), kgo.TransactionTimeout(20*time.Second))
		must(t, other.BeginTransaction())
		write(t, other)
		write(t, c.Client())
		topics, applied := open(t, c)
		if applied.Load() != 1 {
			t.Errorf("a worker starts with %d records, want the one before the open transaction", applied.Load())
		}
		must(t, topics.Settle(t.Context(), "offsets"))
		if applied.Load() != 2 {
			t.Errorf("%d records are applied, want also the one behind the transaction", applied.Load())
		}
	})
}

func TestSyncSaysThatItsTopicWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(t)
		topics, _ := open(t, c)
		_, err := kadm.NewClient(c.Client()).DeleteTopic(t.Context(), "offsets")
		must(t, err)
		c.CreateTopic("offsets", 1)
		if err := topics.Sync(t.Context(), "offsets"); err == nil || !strings.Contains(err.Error(), "was deleted") {
			t.Errorf("the error is %v", err)
		}
	})
}
