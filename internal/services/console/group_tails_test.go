package console_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// The groups of this test are unknown to the coordinator, so the console judges them as it does those of Apache Kafka.
func TestTheConsoleJudgesWhatOffsetsDoNotShow(t *testing.T) {
	cluster := kafkatest.Start(t)
	cluster.CreateTopic("t", 1)
	c, err := console.New(console.Config{Kafka: cluster.KafkaOpts()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, tp, now := t.Context(), kafka.TopicPartition{Topic: "t"}, time.Now()
	producer := cluster.Client(kgo.TransactionalID("x"))
	transact := func(outcome kgo.TransactionEndTry, end int64) {
		err := cmp.Or(producer.BeginTransaction(), producer.ProduceSync(ctx, &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t"}).FirstErr(),
			producer.EndTransaction(ctx, outcome))
		if err != nil {
			t.Fatal(err)
		}
		testrun.Await(t, time.Minute, "the marker", func() bool {
			ends, _ := offsets.Leaders{Client: producer, Committed: true}.At(ctx, []kafka.TopicPartition{tp}, kafka.TimestampLatest)
			return ends[tp] == end
		})
	}
	sample := func(at, end int64, want string) {
		t.Helper()
		g := &groups.Group{Name: "g", State: "Stable", Members: []groups.Member{{Assigned: []kafka.TopicPartition{tp}}},
			Offsets: map[kafka.TopicPartition]groups.Offset{tp: {At: &at}}, Coordinator: kgo.BrokerMetadata{NodeID: 1}}
		now = now.Add(10 * time.Second)
		if got := console.SampleGroup(ctx, c, g, g.Lags(offsets.Map{tp: 0}, offsets.Map{tp: end}), now); got.Condition != want {
			t.Errorf("at %d of %d it is %+v, want %s", at, end, got, want)
		}
	}
	transact(kgo.TryAbort, 3)
	sample(0, 3, groups.Reading)
	sample(0, 3, groups.UpToDate)
	sample(0, 3, groups.UpToDate)
	transact(kgo.TryCommit, 6)
	sample(0, 6, groups.Reading)
	sample(0, 6, groups.Stuck)
	sample(6, 3, groups.UpToDate) // the end was read before the offset
	sample(7, 6, groups.OutOfRange)
}
