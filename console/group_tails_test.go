package console

import (
	"cmp"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/kafkatest"
)

// The groups of this test are unknown to the coordinator, so the console judges them as it does those of Apache Kafka.
func TestTheConsoleJudgesWhatOffsetsDoNotShow(t *testing.T) {
	cluster := kafkatest.Start(t)
	cluster.CreateTopic("t", 1)
	c, err := New(Config{Kafka: cluster.KafkaOpts()})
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
			ends, _ := offsets.Leaders{Client: c.client, Committed: true}.At(ctx, []kafka.TopicPartition{tp}, kafka.TimestampLatest)
			return ends[tp] == end
		})
	}
	sample := func(at, end int64, want string) {
		t.Helper()
		g := &groups.Group{Name: "g", State: "Stable", Members: []groups.Member{{Assigned: []kafka.TopicPartition{tp}}},
			Offsets: map[kafka.TopicPartition]groups.Offset{tp: {At: &at}}, Coordinator: kgo.BrokerMetadata{NodeID: 1}}
		b := backlog{g, g.Lags(offsets.Map{tp: 0}, offsets.Map{tp: end})}
		now = now.Add(10 * time.Second)
		c.fetchVerdicts(ctx, b)
		c.watch.sawGroups([]backlog{b}, now)
		c.readTails(ctx, b)
		if got := c.watch.pace(b).Finding; got.Condition != want {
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

func TestTheDelayOfAGroupWithoutMembers(t *testing.T) {
	for _, firstEnd := range []int64{0, 300} {
		var w watch
		tp := kafka.TopicPartition{Topic: "t"}
		g := &groups.Group{Name: "g", Offsets: map[kafka.TopicPartition]groups.Offset{tp: {At: new(int64)}}}
		end := firstEnd
		for ago := 10 * time.Minute; ago >= 0; ago -= 5 * time.Second {
			w.sawGroups([]backlog{{g, g.Lags(offsets.Map{tp: 0}, offsets.Map{tp: end})}}, time.Now().Add(-ago))
			end = 300
		}
		if delay := w.recent(groupDelay, "g"); (delay == nil) != (firstEnd > 0) || delay != nil && *delay < 500 {
			t.Errorf("with %d records at the first sample, the delay is %v", firstEnd, *cmp.Or(delay, new(math.NaN())))
		}
	}
}
